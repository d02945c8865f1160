# A follower is away for a minute. When it is back it gets entries at once: within 200 ms, and the time to
# look.
use links without delay
begin with 3 brokers
put orders with 3 replicas under load, with pauses of 10ms
start a load of transactions with pauses of 100ms
wait for the loads

let broker 1 be the leader of orders/0
unplug brokers 2
expect the leaders of orders among brokers 1,3 within 2200ms
expect writes within 8s
wait 1m

note the logs of orders on brokers 2
plug in brokers 2
expect 1 more entries in each noted log within 300ms

expect writes within 5s
expect orders in sync within 1m
