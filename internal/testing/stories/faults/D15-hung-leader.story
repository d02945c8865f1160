# A leader's disk hangs. The others take over, although the broker still answers each ping.
begin with 3 brokers
put orders with 3 replicas under load, with pauses of 10ms
start a load of transactions with pauses of 100ms
wait for the loads

for each p of 0 1 2
  let broker 1 be the leader of orders/$p
  hang the disks of brokers 1
  expect writes within 5s
  expect the leaders of orders among brokers 2,3 within 30s
  wait 5s
  expect brokers 1 to run
  mend the disks of brokers 1
  wait 2s
end

expect writes within 5s
expect orders in sync within 1m
