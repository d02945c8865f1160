# A leader that is cut off takes 20,000 entries which nobody else gets: Raft lets it have a thousand in each
# partition. When the links are back, it drops them and catches up within a second.
use links without delay
begin with 3 brokers

for each topic of first second third
  create the side topic $topic with 20 partitions and 3 replicas
  shuffle brokers 1,2,3
  have broker 1 lead $topic

  note the logs of $topic on brokers 1
  cut brokers 1 from 2,3
  send 1200 batches for each partition of $topic to broker 1 without waiting
  expect 1000 more entries in each noted log within 5s

  expect the leaders of $topic among brokers 2,3 within 30s
  for each p of 0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19
    expect a new client of brokers 2 to write to $topic/$p within 1m
  end
  mend the links of brokers 1
  expect equal logs of $topic within 1s
end

put orders with 3 replicas under load, with pauses of 10ms
start a load of transactions with pauses of 100ms
wait for the loads
wait 2s

expect writes within 5s
expect orders in sync within 1m
