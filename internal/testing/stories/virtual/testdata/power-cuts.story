# All brokers lose power at once, again and again, under a load of records.
begin with 3 brokers
create topic events with 2 partitions and 3 replicas
start a load of records on events with pauses of 200ms

repeat 5 times
  wait 2s
  power off brokers 1,2,3
  start brokers 1,2,3
  expect writes within 5s
end
