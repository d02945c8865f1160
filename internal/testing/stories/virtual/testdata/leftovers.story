# A folder is copied twice, and retention deletes segments in between. The partition must open.
begin with 1 brokers
create topic clicks with 1 partitions and 1 replicas
limit the size of clicks to 512KiB
write 3MiB to clicks/0
copy the folders of brokers 1
write 6MiB to clicks/0
wait 15s
stop brokers 1
move the folders of brokers 1 onto their copies
start brokers 1
wait 5s
