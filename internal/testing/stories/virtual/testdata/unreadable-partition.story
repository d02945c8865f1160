# One partition has no leader, since its only broker may not read its files. A service's records time out
# there, and its callers must go on writing to the other partitions.
begin with 3 brokers
create topic orders with 3 partitions and 1 replicas
start a service shop on orders with seed 22
start a service till on orders with seed 1
start a service desk on orders with seed 2
wait 10s
stop brokers 3
give the replicas of brokers 3 to root
start brokers 3
wait 90s
