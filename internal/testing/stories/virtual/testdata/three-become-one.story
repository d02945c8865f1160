# M9: under load, all brokers but one are removed.
begin with 3 brokers
create topic events with 2 partitions and 3 replicas
start a load of records on events with pauses of 500ms

run "topic alter events -r 1"
decommission brokers 1,2
expect "cluster brokers" to print "REPLICAS.*\n +3 .*\s*$"
expect writes within 5s
expect events in sync within 1m
