# A replica that was rebuilt counted the age of its segment from then, and kept records for longer.
begin with 3 brokers
create topic audit with 1 partitions and 3 replicas
limit the age of audit to 1m
start a sdk producer on audit/0
wait 45s
stop brokers 1
wipe the disks of brokers 1
start brokers 1
wait 64s
move audit/0 to brokers 1,2,3
wait 100s
