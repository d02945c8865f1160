# A volume is mounted over the empty directory on which its broker has started. The broker exits, and writes
# nothing to it.
begin with 3 brokers
put orders with 3 replicas under load, with pauses of 80ms
start a load of transactions with pauses of 100ms
wait for the loads

kill brokers 3
unmount the volumes of brokers 3
start brokers 3
wait until brokers 3 are ready
wait 1s

mount the snapshots of brokers 3 over their folders
expect brokers 3 to exit saying "the data folder has changed"
expect the snapshots of brokers 3 to be untouched

kill brokers 3
restore the snapshots of brokers 3
start brokers 3
wait until brokers 3 are ready

expect writes within 5s
expect orders in sync within 1m
