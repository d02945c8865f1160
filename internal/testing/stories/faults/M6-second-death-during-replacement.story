# While the replicas of a dead broker are rebuilt, another is killed. Some partitions have no majority for a
# while.
begin with 4 brokers
put orders with 3 replicas under load, with pauses of 10ms
start a load of transactions with pauses of 100ms
wait for the loads

let broker 1 be the leader of orders/0
shuffle brokers 2,3,4
kill brokers 1
expect writes within 5s

reassign orders to 3 of brokers 2,3,4
wait up to 200ms
kill brokers 2
wait 2s
start brokers 2
wait until brokers 2 are ready
expect writes within 5s
expect orders to be reassigned within 90s

start brokers 1
wait until brokers 1 are ready

expect writes within 5s
expect orders in sync within 1m
