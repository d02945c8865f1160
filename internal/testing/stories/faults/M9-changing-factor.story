# Five replicas become three, one, three and five again.
begin with 5 brokers
put orders with 5 replicas under load, with pauses of 10ms
start a load of transactions with pauses of 100ms
wait for the loads

for each n of 3 1 3 5
  reassign orders to $n of brokers 1,2,3,4,5
  expect orders to be reassigned within 90s
  expect writes within 5s
  expect orders in sync within 1m
end
