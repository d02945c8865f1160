# Packets are lost in one direction of one link, each in turn.
begin with 3 brokers
put orders with 3 replicas under load, with pauses of 10ms
start a load of transactions with pauses of 100ms
wait for the loads

for each to of 2 3
  count the elections in orders
  drop packets from brokers 1 to $to
  expect writes within 5s
  wait 2s
  mend the links of brokers 1
  wait 500ms
  expect at most 3 elections
end

for each to of 1 3
  count the elections in orders
  drop packets from brokers 2 to $to
  expect writes within 5s
  wait 2s
  mend the links of brokers 2
  wait 500ms
  expect at most 3 elections
end

for each to of 1 2
  count the elections in orders
  drop packets from brokers 3 to $to
  expect writes within 5s
  wait 2s
  mend the links of brokers 3
  wait 500ms
  expect at most 3 elections
end

expect writes within 5s
expect orders in sync within 1m
