# A leader's machine falls silent. The brokers notice that in 1.5 s, and elect in 0.7 s. Clients need their
# time-outs.
begin with 3 brokers
put orders with 3 replicas under load, with pauses of 10ms
start a load of transactions with pauses of 100ms
wait for the loads

for each p of 0 1 2
  let broker 1 be the leader of orders/$p
  unplug brokers 1
  expect the leaders of orders among brokers 2,3 within 2200ms
  expect writes within 8s
  wait 3s
  plug in brokers 1
  expect orders in sync within 1m
end

expect writes within 5s
expect orders in sync within 1m
