# All brokers are off for a night. A limit of size must hold right afterwards.
begin with 3 brokers
create topic clicks with 1 partitions and 3 replicas
limit the size of clicks to 512KiB
wait 10s
stop brokers 1,2,3
skip 14h
start brokers 1,2,3
write 6MiB to clicks/0
wait 45s
