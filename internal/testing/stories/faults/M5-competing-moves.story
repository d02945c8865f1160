# Two administrators ask for different replicas at once, while the leaders that move them are killed.
begin with 4 brokers
put orders with 3 replicas under load, with pauses of 10ms
start a load of transactions with pauses of 100ms
wait for the loads

for each p of 0 1 2 3 4
  let broker 1 be the leader of orders/$p
  shuffle brokers 2,3,4
  meanwhile
    reassign orders to 3 of brokers 1,2,3,4
    wait 2s
  end
  meanwhile
    reassign orders to 3 of brokers 2,3,4
    wait 2s
  end
  wait up to 300ms
  kill brokers 1
  expect writes within 5s
  start brokers 1
  wait until brokers 1 are ready
  cease
end

reassign orders to 3 of brokers 1,2,3,4
expect orders to be reassigned within 90s

expect writes within 5s
expect orders in sync within 1m
