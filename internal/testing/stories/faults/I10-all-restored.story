# Each disk is restored from a snapshot of another time. The older ones wait for the operator, and then the
# cluster has all that the newest had. The loads start afterwards, since records are lost.
begin with 3 brokers
create the side topic side with 1 partitions and 3 replicas

note the identities of the disks
for each b of 1 2
  take snapshots of brokers $b
  # The brokers' start counters advance within this time.
  write the records kept to side/0 for 15s
end
# A follower may not have the last record yet.
wait 2s
take snapshots of brokers 3
write the records lost to side/0 for 1s

kill brokers 1,2,3
restore the snapshots of brokers 1,2,3
start brokers 1,2,3
expect brokers 1,2 to log "millrace debug accept-restore $DIR"
expect brokers 1,2 to keep waiting

stop brokers 1,2
run "debug accept-restore $DIR -y" on brokers 1,2
start brokers 1,2
wait until brokers 1,2,3 are ready
expect side/0 to have the records kept
expect the same identities

put orders with 3 replicas under load, with pauses of 80ms
start a load of transactions with pauses of 100ms
wait for the loads
wait 2s

expect writes within 5s
expect orders in sync within 1m
