# A broker has once run as root. Health must name the permission, and must not advise a loss.
begin with 1 brokers
create topic orders with 1 partitions and 1 replicas
write 1KiB to orders/0
stop brokers 1
give the segments of brokers 1 to root
start brokers 1
wait 5s
