# The metadata's leader is killed every 7 s. After 15 s new clients have their usual latency, and health names
# the broker.
give the brokers the setting "offsets.topic.num.partitions=3"
give the brokers the setting "transaction.state.log.num.partitions=3"
begin with 3 brokers
create the side topic latency with 6 partitions and 3 replicas
put orders with 3 replicas under load, with pauses of 80ms
start a load of transactions with pauses of 100ms
wait for the loads

note the latency of new clients
let broker 1 be the leader of the metadata
meanwhile
  kill brokers 1
  start brokers 1
  wait 7s
end
wait 15s

expect the usual latency of new clients
expect "cluster health" to print "keeps crashing"
expect "cluster events" to print "it is impaired"
cease

expect writes within 5s
expect orders in sync within 1m
