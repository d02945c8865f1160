# N6, D17 and the single core of T5 together, for the ten minutes in which one needless election is allowed.
# Those stories would miss an election that comes once in minutes.
begin with 3 brokers
put orders with 3 replicas under load, with pauses of 160ms
start a load of transactions with pauses of 100ms
wait for the loads

count the elections in orders
delay packets between brokers 1 and 2,3 by 100ms with jitter and 5% loss
delay packets between brokers 2 and 3 by 100ms with jitter and 5% loss
slow the syncs of brokers 1,2,3 to 100ms
leave the brokers one core and 0 busy threads for 10m
mend the disks of brokers 1,2,3
expect at most 1 elections
mend the links of brokers 1,2

expect writes within 5s
expect orders in sync within 1m
