# All brokers lose power while their syncs are slow, so that markers, acknowledgements and conditional appends
# are under way.
begin with 3 brokers
start a load of transactions with pauses of 100ms
start a load of queues with pauses of 100ms
start a load of keys with pauses of 100ms
slow the syncs of brokers 1,2,3 to 50ms

repeat 4 times
  wait 3s
  power off brokers 1,2,3
  start brokers 1,2,3
end
mend the disks of brokers 1,2,3
