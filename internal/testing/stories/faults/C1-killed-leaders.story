# A leader is killed every few seconds. A producer sees only a short gap, also when the broker returns.
begin with 3 brokers
put orders with 3 replicas under load, with pauses of 10ms
start a load of transactions with pauses of 100ms
wait for the loads

for each p of 0 1 2 3 4 5 0 1
  let broker 1 be the leader of orders/$p
  note the gap as between
  wait 500ms
  note the gap as calm
  kill brokers 1
  expect writes within 5s
  note the gap as kill
  wait 1s
  start brokers 1
  wait until brokers 1 are ready
  expect orders in sync within 1m
end
note the gap as between

expect the longest gap of calm below 500ms
expect the median gap of kill below 700ms plus that of calm
expect the longest gap of kill below 1500ms plus that of calm
expect the longest gap of between below 2s

expect writes within 5s
expect orders in sync within 1m
