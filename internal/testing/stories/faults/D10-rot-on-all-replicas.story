# Bits flip in another third of the logs of each broker. No client reads there anymore, so the scrubbers must
# find them, and fetch little more than is damaged.
give the brokers the setting "millrace.scrub.interval.ms=1000"
begin with 3 brokers
put orders with 3 replicas under load, with pauses of 10ms
start a load of transactions with pauses of 100ms
wait for the loads

wait 3s
flip a bit at 8% of each segment of orders on brokers 1
flip a bit at 42% of each segment of orders on brokers 2
flip a bit at 75% of each segment of orders on brokers 3

for each b of 1 2 3
  expect the metrics of brokers $b to show "storage_corruptions_total >= 6"
  expect the metrics of brokers $b to show "storage_unhealed_ranges <= 0"
  expect the metrics of brokers $b to show "storage_heal_fetched_bytes_total <= 2 * storage_damaged_bytes_total"
  expect the metrics of brokers $b to show "storage_replaced_replicas_total <= 0"
end

expect writes within 5s
expect orders in sync within 1m
