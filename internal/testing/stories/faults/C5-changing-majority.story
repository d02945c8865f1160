# Each majority of five knows only what it has seen itself, which has made another system serve two histories.
begin with 5 brokers
create the side topic side with 1 partitions and 5 replicas
put orders with 5 replicas under load, with pauses of 10ms
start a load of transactions with pauses of 100ms
wait for the loads

repeat 2 times
  shuffle brokers 1,2,3,4,5
  freeze brokers 1,2
  wait 2s
  kill brokers 3
  thaw brokers 1,2
  freeze brokers 4,5
  wait 4s

  start brokers 3
  expect the leaders of orders among brokers 1,2,3 within 5s
  expect a new client of brokers 3 to write to side/0 within 6s
  # An old client dials a silent broker for each request that it has in flight there.
  expect writes within 15s

  thaw brokers 4,5
  expect orders in sync within 1m
end

expect writes within 5s
expect orders in sync within 1m
