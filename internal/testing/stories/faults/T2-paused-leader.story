# A leader is paused for 30 s. It wakes up replaced, and serves no stale read, not even for a request that was
# waiting.
begin with 3 brokers
put orders with 3 replicas under load, with pauses of 10ms
start a load of transactions with pauses of 100ms
wait for the loads

let broker 1 be the leader of orders/0
freeze brokers 1
expect the leaders of orders among brokers 2,3 within 2200ms
expect writes within 8s
wait 30s
thaw brokers 1 and expect no stale offsets of orders

expect writes within 5s
expect orders in sync within 1m
