# Copies of all running brokers start, as for a rehearsal, and know only each other. They wait, and health
# tells of them.
begin with 3 brokers
put orders with 3 replicas under load, with pauses of 80ms
start a load of transactions with pauses of 100ms
wait for the loads

note the identities of the disks
take snapshots of brokers 1,2,3
start twins on the snapshots of brokers 1,2,3 that join each other
expect twins 1,2,3 to log "is a copy of a running broker"
expect "cluster health" to print "runs on a copy of broker"
expect twins 1,2,3 to keep waiting
expect writes within 5s
end the twins
expect the same identities

expect writes within 5s
expect orders in sync within 1m
