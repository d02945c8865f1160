# All brokers are killed at once, and start in any order.
begin with 3 brokers
put orders with 3 replicas under load, with pauses of 10ms
start a load of transactions with pauses of 100ms
wait for the loads

repeat 4 times
  kill brokers 1,2,3
  shuffle brokers 1,2,3
  for each b of 1 2 3
    start brokers $b
    wait up to 300ms
  end
  wait until brokers 1,2,3 are ready
  expect writes within 5s
  wait 500ms
end

expect writes within 5s
expect orders in sync within 1m
