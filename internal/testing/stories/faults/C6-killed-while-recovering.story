# A broker is killed during its recovery, twenty times in a row. That does not disturb the others.
begin with 3 brokers
put orders with 3 replicas under load, with pauses of 10ms
start a load of transactions with pauses of 100ms
wait for the loads

let broker 1 be the leader of orders/0
kill brokers 1
expect writes within 5s

count the elections in orders
repeat 20 times
  start brokers 1
  wait up to 150ms
  kill brokers 1
end
expect at most 1 elections

start brokers 1
wait until brokers 1 are ready

expect writes within 5s
expect orders in sync within 1m
