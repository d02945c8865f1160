# A single broker grows to three, and a reader is away for ten days. Its records wait, on three replicas.
begin with 1 brokers
create topic events with 1 partitions
write 1KiB to events/0
have group away read events and leave
write 1KiB to events/0
add brokers 2,3
wait 20s
stop brokers 1,2,3
skip 240h
start brokers 1,2,3
wait 200s
