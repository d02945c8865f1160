# Both followers of the metadata start on empty directories, before its leader has noticed that they were
# gone. They wait, and are whole again with their volumes.
begin with 3 brokers
put orders with 3 replicas under load, with pauses of 80ms
start a load of transactions with pauses of 100ms
wait for the loads

note the identities of the disks
let broker 1 be the leader of the metadata
kill brokers 2,3
unmount the volumes of brokers 2,3
start brokers 2,3
expect brokers 2,3 to keep waiting

kill brokers 2,3
restore the snapshots of brokers 2,3
start brokers 2,3
wait until brokers 2,3 are ready
expect the same identities

expect writes within 5s
expect orders in sync within 1m
