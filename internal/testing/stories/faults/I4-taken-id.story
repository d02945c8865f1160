# A new broker has the id of a running one. It does not take its place, not even while that restarts.
begin with 3 brokers
put orders with 3 replicas under load, with pauses of 80ms
start a load of transactions with pauses of 100ms
wait for the loads

note the identities of the disks
start twins of brokers 1 on empty disks
expect twins 1 to log "--node-id"
expect "cluster health" to print "$TWIN"

stop brokers 1
expect twins 1 to keep waiting
start brokers 1
wait until brokers 1 are ready
end the twins
expect the same identities

expect writes within 5s
expect orders in sync within 1m
