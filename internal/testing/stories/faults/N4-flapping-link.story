# A leader's link is down every other second, with pipelined requests in flight.
begin with 3 brokers
put orders with 3 replicas under load, with pauses of 10ms
start a load of transactions with pauses of 100ms
wait for the loads

let broker 1 be the leader of orders/0
repeat 15 times
  cut brokers 1 from 2
  wait 1s
  mend the links of brokers 1
  wait 1s
end

expect writes within 5s
expect orders in sync within 1m
