# Two brokers cannot reach each other, and both reach the third. One of them hands its partitions over, and
# then the leaders stay.
begin with 3 brokers
put orders with 3 replicas under load, with pauses of 10ms
start a load of transactions with pauses of 100ms
wait for the loads

cut brokers 1 from 2
expect writes within 5s
wait 15s
count the elections in orders
wait 4s
expect at most 1 elections
mend the links of brokers 1

cut brokers 2 from 3
expect writes within 5s
wait 15s
count the elections in orders
wait 4s
expect at most 1 elections
mend the links of brokers 2

cut brokers 3 from 1
expect writes within 5s
wait 15s
count the elections in orders
wait 4s
expect at most 1 elections
mend the links of brokers 3

expect writes within 5s
expect orders in sync within 1m
