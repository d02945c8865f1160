# A leader is replaced while it is silent. It returns without knowing that, and does not disturb its former
# groups.
begin with 4 brokers
put orders with 3 replicas under load, with pauses of 10ms
start a load of transactions with pauses of 100ms
wait for the loads

let broker 1 be the leader of orders/0
unplug brokers 1
expect the leaders of orders among brokers 2,3,4 within 2200ms
expect writes within 8s
reassign orders to 3 of brokers 2,3,4
expect orders to be reassigned within 90s

# No leadership is to move for another reason.
elect the preferred leaders of orders
wait 1s
count the elections in orders
plug in brokers 1
expect writes within 5s
wait 8s
expect at most 1 elections

expect writes within 5s
expect orders in sync within 1m
