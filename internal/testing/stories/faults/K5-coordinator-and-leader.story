# A coordinator is killed at a commit, and with it the leader of a partition that its markers go to. If one
# broker is both, another dies with it.
give the brokers the setting "transaction.state.log.num.partitions=3"
begin with 3 brokers
put orders with 3 replicas under load, with pauses of 80ms
start a load of transactions with pauses of 20ms
wait for the loads

for each p of 0 1 2 0 1 2
  let broker 2 be the leader of txn-input/$p
  let broker 1 be the next to commit a transaction
  kill brokers 1,2
  wait 1s
  start brokers 1,2
  wait until brokers 1,2 are ready
  wait for the loads
end

expect writes within 5s
expect orders in sync within 1m
