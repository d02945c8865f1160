# A broker is sick every other minute for 20 minutes. It is impaired anew at most four times.
begin with 3 brokers
put orders with 3 replicas under load, with pauses of 320ms
start a load of transactions with pauses of 100ms
wait for the loads

repeat 10 times
  meanwhile
    freeze brokers 1
    wait 700ms
    thaw brokers 1
    wait 50ms
  end
  wait 1m
  cease
  wait 1m
end
expect "cluster events" to print "it is impaired"
expect "cluster events" to print "it is impaired" at most 4 times

expect writes within 5s
expect orders in sync within 1m
