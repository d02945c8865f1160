# Ten rolling restarts, as the manual describes them. No client sees an error, or waits for more than a second.
begin with 3 brokers
create topic load with 6 partitions and 3 replicas
run "topic alter load -y --set segment.ms=2000"
start a load of stock clients on load

repeat 5 times
  # In every other round the brokers stay away for so long that a client which merely waits for one fails.
  for each away of 1ms 1200ms
    for each broker of 1 2 3
      stop brokers $broker
      wait $away
      start brokers $broker
      wait until brokers $broker are ready
      run "cluster health --exit-when-healthy"
      expect no gap above 1s
    end
  end
end

# No broker was sick, so none was treated as if it were.
expect "cluster events" to print "impaired|moves to" at most 0 times
