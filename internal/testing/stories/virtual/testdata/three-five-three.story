# M9: under load, two brokers join and get their share by themselves. Then two of the old ones are removed,
# and one of the remaining three may die.
begin with 3 brokers
create topic events with 5 partitions and 3 replicas
start a load of records on events with pauses of 500ms

add brokers 4,5
wait until brokers 4,5 are ready
wait 30s
# Of the 21 replicas, each broker has four or five. It is the preferred leader of one or two partitions.
expect "cluster brokers" to print "(?m)^ +4 .* [12] +[45]\n +5 .* [12] +[45]$"

for each n of 1 2
  expect "cluster decommission $n" to print "is empty: stop it"
  decommission brokers $n
  expect writes within 5s
end
expect "cluster brokers" to print "REPLICAS.*\n +3 .*\n +4 .*\n +5 .*\s*$"

call the operator
kill brokers 3
expect writes within 5s
start brokers 3
expect events in sync within 1m
