# One replica's files belong to root, and another's disk is wiped. Health advised a loss.
begin with 3 brokers
create topic orders with 1 partitions and 3 replicas
add brokers 4,5
move orders/0 to brokers 1,2,3
write 1KiB to orders/0
stop brokers 1
give the segments of brokers 1 to root
start brokers 1
stop brokers 2
wipe the disks of brokers 2
start brokers 2
wait 25s
call the operator
