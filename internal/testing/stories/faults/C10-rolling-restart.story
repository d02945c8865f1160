# Six rolling restarts leave short gaps, and no broker counts as impaired.
use links without delay
begin with 3 brokers
put orders with 3 replicas under load, with pauses of 10ms
start a load of transactions with pauses of 100ms
wait for the loads

repeat 6 times
  for each b of 1 2 3
    note the gap as between
    wait 500ms
    note the gap as calm
    stop brokers $b
    expect writes within 5s
    note the gap as stop
    start brokers $b
    wait until brokers $b are ready
    expect orders in sync within 1m
  end
end

expect the longest gap of calm below 500ms
expect the median gap of stop below 200ms plus that of calm
expect "cluster events" to print "impaired|moves to" at most 0 times

expect writes within 5s
expect orders in sync within 1m
