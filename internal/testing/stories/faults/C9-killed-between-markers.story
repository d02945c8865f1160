# A transaction's coordinator is killed when its decision is durable, and none or some of its markers are. A
# marker for another broker's partition crosses a link four times.
give the brokers the setting "transaction.state.log.num.partitions=3"
begin with 3 brokers
put orders with 3 replicas under load, with pauses of 80ms
start a load of transactions with pauses of 20ms
wait for the loads

delay packets between brokers 1 and 2,3 by 10ms with jitter and 0% loss
delay packets between brokers 2 and 3 by 10ms with jitter and 0% loss
repeat 10 times
  let broker 1 be the next to commit a transaction
  wait up to 40ms
  kill brokers 1
  wait for the loads
  start brokers 1
  wait until brokers 1 are ready
end
mend the links of brokers 1,2

expect writes within 5s
expect orders in sync within 1m
