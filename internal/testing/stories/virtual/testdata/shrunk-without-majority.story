# A partition without a majority is told to keep only its wiped replica. Health advised a loss, and
# not to start the broker that completes the majority.
begin with 5 brokers
create topic orders with 1 partitions and 3 replicas
move orders/0 to brokers 5,3,1
write 1KiB to orders/0
stop brokers 3,5
wipe the disks of brokers 5
start brokers 5
move orders/0 to brokers 5
call the operator
