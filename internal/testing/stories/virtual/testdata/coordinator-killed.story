# A group survives kills of its coordinator. No committed offset goes back, no partition stands still, and in the
# end the group is stable.
begin with 3 brokers
create topic events with 2 partitions and 3 replicas
start a load of records on events with pauses of 200ms
expect commits within 15s

repeat 3 times
  let broker 1 be the coordinator of group load-events
  kill brokers 1
  expect commits within 15s
  expect no gap above 15s
  start brokers 1
  wait until brokers 1 are ready
end

expect "group describe load-events" to print "Stable"
