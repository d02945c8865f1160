# A restored disk forms a majority with a broker that was down. Broker 1 then has the only copy of
# acknowledged records, and must keep them and say so. The loads start afterwards, since records are lost.
begin with 3 brokers
create the side topic side with 1 partitions and 3 replicas

write the records all to side/0 for 1s
stop brokers 3
take snapshots of brokers 2
# The brokers' start counters advance within this time.
write the records all to side/0 for 15s

kill brokers 1,2
restore the snapshots of brokers 2
start brokers 3,2
wait until brokers 2 are ready
start brokers 1
expect brokers 1 to log "debug reset-node"
expect brokers 1 to keep waiting

stop brokers 1
run "debug reset-node $DIR -y --accept-data-loss" on brokers 1
start brokers 1
wait until brokers 1 are ready
run "cluster health --exit-when-healthy"
expect brokers 1 to have quarantined the records all of side

put orders with 3 replicas under load, with pauses of 80ms
start a load of transactions with pauses of 100ms
wait for the loads
wait 2s

expect writes within 5s
expect orders in sync within 1m
