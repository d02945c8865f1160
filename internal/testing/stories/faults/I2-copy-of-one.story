# A copy of a running broker starts, with the --join of its original. It waits, and health tells of it.
begin with 3 brokers
put orders with 3 replicas under load, with pauses of 80ms
start a load of transactions with pauses of 100ms
wait for the loads

note the identities of the disks
take snapshots of brokers 2
start twins on the snapshots of brokers 2
expect twins 2 to log "is a copy of a running broker"
expect "cluster health" to print "runs on a copy of broker"
expect twins 2 to keep waiting
expect writes within 5s
end the twins
expect the same identities

expect writes within 5s
expect orders in sync within 1m
