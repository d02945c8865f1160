# All brokers start on empty directories. With the flag that doctor advises, they found no new cluster.
begin with 3 brokers
put orders with 3 replicas under load, with pauses of 80ms
start a load of transactions with pauses of 100ms
wait for the loads

note the identities of the disks
expect "doctor" to print "--expect-cluster=\S+"
give brokers 1,2,3 the flags "$FOUND"

kill brokers 1,2,3
unmount the volumes of brokers 1,2,3
start brokers 1,2,3
expect brokers 1,2,3 to log "if its volume is not mounted"
expect brokers 1,2,3 to keep waiting

kill brokers 1,2,3
restore the snapshots of brokers 1,2,3
start brokers 1,2,3
wait until brokers 1,2,3 are ready
expect the same identities

expect writes within 5s
expect orders in sync within 1m
