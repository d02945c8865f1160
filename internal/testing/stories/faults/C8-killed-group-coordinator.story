# A group's coordinator is killed between commits. The load watches that no committed offset goes back.
begin with 3 brokers
put orders with 3 replicas under load, with pauses of 10ms
start a load of transactions with pauses of 100ms
wait for the loads

repeat 6 times
  expect commits within 1m
  let broker 1 be the coordinator of group load-orders
  kill brokers 1
  expect commits within 1m
  start brokers 1
  wait until brokers 1 are ready
  wait 500ms
end

expect writes within 5s
expect orders in sync within 1m
