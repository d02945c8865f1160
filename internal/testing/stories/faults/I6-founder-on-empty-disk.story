# The broker from which a cluster has grown starts on an empty disk, and as ever without --join. It exits when
# it meets the others.
begin with 1 brokers
add brokers 2,3
wait until brokers 2,3 are ready
call the operator
put orders with 3 replicas under load, with pauses of 80ms
start a load of transactions with pauses of 100ms
wait for the loads

kill brokers 1
unmount the volumes of brokers 1
start brokers 1 without --join
expect brokers 1 to exit saying "--join"

# The directory now belongs to the cluster that the broker has founded.
kill brokers 1
wipe the disks of brokers 1
start brokers 1
wait until brokers 1 are ready

expect writes within 5s
expect orders in sync within 1m
