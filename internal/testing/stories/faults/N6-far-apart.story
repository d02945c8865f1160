# This is the worst network on which the leaders must stay.
begin with 3 brokers
put orders with 3 replicas under load, with pauses of 80ms
start a load of transactions with pauses of 100ms
wait for the loads

# The elections that the first change causes do not count.
delay packets between brokers 1 and 2,3 by 50ms with jitter and 0% loss
delay packets between brokers 2 and 3 by 50ms with jitter and 0% loss
wait 5s

count the elections in orders
delay packets between brokers 1 and 2,3 by 100ms with jitter and 5% loss
delay packets between brokers 2 and 3 by 100ms with jitter and 5% loss
wait 45s
expect at most 1 elections
expect "cluster events" to print "impaired|moves to" at most 0 times
mend the links of brokers 1,2

expect writes within 5s
expect orders in sync within 1m
