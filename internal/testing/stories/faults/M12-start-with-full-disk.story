# A broker starts with a full disk. It may wait or exit, and recovers once there is space.
begin with 3 brokers
put orders with 3 replicas under load, with pauses of 10ms
start a load of transactions with pauses of 100ms
wait for the loads

let broker 1 be the leader of orders/0
kill brokers 1
expect writes within 5s

fill the disks of brokers 1
repeat 3 times
  start brokers 1 if they have exited
  wait 2s
end

mend the disks of brokers 1
start brokers 1 if they have exited
wait until brokers 1 are ready

expect writes within 5s
expect orders in sync within 1m
