# Another broker is cut off when the last majority has barely formed.
begin with 3 brokers
put orders with 3 replicas under load, with pauses of 10ms
start a load of transactions with pauses of 100ms
wait for the loads

repeat 2 times
  cut brokers 1 from 2,3
  expect writes within 5s
  wait 4s
  mend the links of brokers 1
  wait 300ms

  cut brokers 2 from 1,3
  expect writes within 5s
  wait 4s
  mend the links of brokers 2
  wait 300ms

  cut brokers 3 from 1,2
  expect writes within 5s
  wait 4s
  mend the links of brokers 3
  wait 300ms
end

expect writes within 5s
expect orders in sync within 1m
