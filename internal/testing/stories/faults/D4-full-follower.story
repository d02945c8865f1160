# A follower's disk fills up. The others go on, and the broker recovers by itself when there is space.
begin with 3 brokers
put orders with 3 replicas under load, with pauses of 10ms
start a load of transactions with pauses of 100ms
wait for the loads

let broker 1 be the leader of orders/0
fill the disks of brokers 2
expect writes within 5s
wait 5s
expect brokers 2 to run
mend the disks of brokers 2

expect writes within 5s
expect orders in sync within 1m
