# Callers share a client while all brokers are away. One caller's deadline must fail no other's call.
begin with 3 brokers
create topic orders with 3 partitions and 3 replicas
start a service shop on orders with seed 1
start a service till on orders with seed 2
start a service desk on orders with seed 3
wait 10s
kill brokers 1,2,3
wait 20s
start brokers 1,2,3
wait 20s
stop brokers 1,2,3
wait 20s
start brokers 1,2,3
wait 10s
