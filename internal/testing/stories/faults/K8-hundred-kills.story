# Leaders are killed about a hundred times. The reader that began at the end gets each record once, and the
# gaps stay short.
use links without delay
begin with 3 brokers
put orders with 3 replicas under load, with pauses of 50ms
start a load of transactions with pauses of 100ms
wait for the loads

repeat 17 times
  for each p of 0 1 2 3 4 5
    let broker 1 be the leader of orders/$p
    note the gap as between
    wait 500ms
    note the gap as calm
    kill brokers 1
    expect writes within 5s
    note the gap as kill
    start brokers 1
    wait until brokers 1 are ready
  end
end

expect the longest gap of calm below 500ms
expect the median gap of kill below 700ms plus that of calm
expect the longest gap of kill below 1500ms plus that of calm

expect writes within 5s
expect orders in sync within 1m
