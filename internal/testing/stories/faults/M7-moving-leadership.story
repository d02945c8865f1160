# Kills move the leaders away, and an administrator keeps moving them back. Node 3 is far from the others, so
# they pipeline their requests to it.
begin with 3 brokers
put orders with 3 replicas under load, with pauses of 10ms
start a load of transactions with pauses of 100ms
wait for the loads

delay packets between brokers 3 and 1,2 by 18ms
expect the metrics of brokers 1,2 to show "replication_pipelined_requests_total.*peer=.3 >= 1"

for each p of 0 1 2 3 4 5
  let broker 1 be the leader of orders/$p
  kill brokers 1
  expect writes within 5s
  start brokers 1
  wait until brokers 1 are ready
  meanwhile
    elect the preferred leaders of orders
    wait 50ms
  end
  wait 3s
  cease
end
expect that a preferred leader was elected

expect writes within 5s
expect orders in sync within 1m
