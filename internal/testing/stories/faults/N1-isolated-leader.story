# A leader is cut off from its followers, while clients still reach it.
begin with 3 brokers
put orders with 3 replicas under load, with pauses of 10ms
start a load of transactions with pauses of 100ms
wait for the loads

for each p of 0 1 2
  let broker 1 be the leader of orders/$p
  cut brokers 1 from 2,3
  expect writes within 5s
  expect the leaders of orders among brokers 2,3 within 30s
  wait 3s
  mend the links of brokers 1
  wait 1s
  expect orders in sync within 1m
end

expect writes within 5s
expect orders in sync within 1m
