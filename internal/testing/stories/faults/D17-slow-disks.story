# Each sync takes up to 200 ms, on all disks. That is no reason for an election, and no broker is worse than
# the others.
begin with 3 brokers
put orders with 3 replicas under load, with pauses of 80ms
start a load of transactions with pauses of 100ms
wait for the loads

count the elections in orders
slow the syncs of brokers 1,2,3 to 100ms
wait 40s
mend the disks of brokers 1,2,3
expect at most 1 elections
expect "cluster events" to print "impaired|moves to" at most 0 times

expect writes within 5s
expect orders in sync within 1m
