# All brokers share one core with as many busy threads. The leaders stay.
begin with 3 brokers
put orders with 3 replicas under load, with pauses of 10ms
start a load of transactions with pauses of 100ms
wait for the loads

count the elections in orders
leave the brokers one core and 3 busy threads for 40s
expect at most 1 elections
expect "cluster events" to print "impaired|moves to" at most 0 times

expect writes within 5s
expect orders in sync within 1m
