# Connections of clients break between a request and its response.
begin with 3 brokers
put orders with 3 replicas under load, with pauses of 10ms
start a load of transactions with pauses of 100ms
wait for the loads

break the connections of the loads now and then
wait 20s

expect writes within 5s
expect orders in sync within 1m
