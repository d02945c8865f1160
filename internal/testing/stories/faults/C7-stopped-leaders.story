# A leader that gets SIGTERM hands its partitions over, so a producer sees hardly a gap.
begin with 3 brokers
put orders with 3 replicas under load, with pauses of 10ms
start a load of transactions with pauses of 100ms
wait for the loads

for each p of 0 1 2 3 4 5
  let broker 1 be the leader of orders/$p
  note the gap as between
  wait 500ms
  note the gap as calm
  stop brokers 1
  expect writes within 5s
  note the gap as stop
  start brokers 1
  wait until brokers 1 are ready
  expect orders in sync within 1m
end

expect the longest gap of calm below 500ms
expect the median gap of stop below 200ms plus that of calm
expect the longest gap of stop below 500ms plus that of calm

expect writes within 5s
expect orders in sync within 1m
