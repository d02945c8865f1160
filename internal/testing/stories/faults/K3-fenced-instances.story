# Fenced instances of producers go on while coordinators are killed, and so does a member that has missed a
# rebalance.
give the brokers the setting "transaction.state.log.num.partitions=3"
begin with 3 brokers
put orders with 3 replicas under load, with pauses of 80ms
start a load of transactions with pauses of 20ms that favors successor
wait for the loads

for each n of 5 10 15 20
  wait for $n moves of successor
  wait 1s
  let broker 1 be the next to commit a transaction
  wait up to 100ms
  kill brokers 1
  wait for the loads
  start brokers 1
  wait until brokers 1 are ready
end
wait for 1 moves of zombie

expect writes within 5s
expect orders in sync within 1m
