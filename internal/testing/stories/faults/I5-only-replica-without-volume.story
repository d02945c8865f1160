# A broker starts once without its volume. The command that health then names brings back the partition whose
# only replica it has.
begin with 3 brokers
create the side topic side with 1 partitions and 1 replicas
put orders with 3 replicas under load, with pauses of 80ms
start a load of transactions with pauses of 100ms
wait for the loads

write the records all to side/0 for 1s
let broker 1 be the leader of side/0
kill brokers 1
unmount the volumes of brokers 1
start brokers 1
expect "cluster health" to print "mount it"

kill brokers 1
restore the snapshots of brokers 1
start brokers 1
expect "cluster health" to print "millrace debug recover-partition"
expect "cluster health" to print "debug recover-partition .*"
run "$FOUND"
write the records all to side/0 for 1s
expect side/0 to have the records all

expect writes within 5s
expect orders in sync within 1m
