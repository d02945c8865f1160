# Neither a forgotten flag nor compaction removes a record, also of a topic whose name was used before.
give the brokers a flag that keeps all records
begin with 1 brokers
create topic events with 1 partitions
write 1KiB to events/0
delete events and create it again
write 1KiB to events/0
compact events for 40s
stop brokers 1
have brokers 1 forget the flag
skip 240h
start brokers 1
wait 200s
