# All brokers are paused for a minute.
begin with 3 brokers
put orders with 3 replicas under load, with pauses of 10ms
start a load of transactions with pauses of 100ms
wait for the loads

freeze brokers 1,2,3
wait 1m
thaw brokers 1,2,3

expect writes within 5s
expect orders in sync within 1m
