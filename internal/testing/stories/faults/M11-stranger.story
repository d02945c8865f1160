# A broker of another cluster answers at a broker's address. The other two go on without it.
begin with 3 brokers
put orders with 3 replicas under load, with pauses of 10ms
start a load of transactions with pauses of 100ms
wait for the loads

kill brokers 3
expect writes within 5s

start a stranger in place of broker 3
expect twins 3 to log "(?m)^ready"
wait 5s
expect the leaders of orders among brokers 1,2 within 1s
expect writes within 5s
expect twins 3 to run

end the twins
start brokers 3
wait until brokers 3 are ready

expect writes within 5s
expect orders in sync within 1m
