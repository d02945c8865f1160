# A replica that was seeded leads. It had no trimmed files itself, so its followers kept theirs.
begin with 4 brokers
create topic clicks with 1 partitions and 3 replicas
limit the size of clicks to 512KiB
move clicks/0 to brokers 1,2,3
kill brokers 2
write 6MiB to clicks/0
wait 1s
move clicks/0 to brokers 4,1,3
wait 60s
