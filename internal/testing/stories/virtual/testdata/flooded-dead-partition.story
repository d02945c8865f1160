# A service sends more than it can buffer to a partition whose only broker is down. Its callers must go on
# writing to the other partition.
begin with 3 brokers
create topic orders with 2 partitions and 1 replicas
move orders/0 to brokers 1
move orders/1 to brokers 3
start a service shop on orders with seed 1
wait 10s
kill brokers 3
have shop flood partition 1 with 70MiB
wait 70s
start brokers 3
