# M9: a single broker gets two others beside it, under load. Its internal topics get three replicas by
# themselves, the user's topic by a command, and then it may die.
begin with 1 brokers
create topic events with 2 partitions and 1 replicas
start a load of records on events with pauses of 500ms

add brokers 2,3
wait until brokers 2,3 are ready
expect "topic alter * -r 3 --dry-run" to print "(?s)\nevents +0 .*\nevents +1 "
run "topic alter * -r 3"
run "cluster health --exit-when-healthy"

# The clients were given only broker 1. They learn of the others when a leader changes.
move events/0 to brokers 2,3,1
wait 2s

stop brokers 1
expect writes within 5s
start brokers 1
wait until brokers 1 are ready
run "cluster health --exit-when-healthy"

kill brokers 1
expect writes within 5s
expect commits within 1m
start brokers 1
expect events in sync within 1m
