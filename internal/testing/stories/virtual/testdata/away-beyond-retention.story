# M1, M2: while a broker is down, the others delete the entries that it needs next. When it is back it copies
# their segments, and is killed twice in the middle of that. In the end it has the same frames as they.
give the brokers the setting "millrace.seeding.rate=1000000"
begin with 3 brokers
create topic orders with 1 partitions and 3 replicas
run "topic alter orders -y --set segment.bytes=1048576"
limit the size of orders to 4MiB
write 512KiB to orders/0

kill brokers 3
write 10MiB to orders/0
wait 20s

repeat 2 times
  start brokers 3
  expect brokers 3 to log "replica is being seeded"
  wait 1s
  kill brokers 3
end

start brokers 3
expect brokers 3 to log "replica was seeded"
write 2MiB to orders/0
