# Bits flip between brokers, and the checksums of frames reject them. Play it without SECURE=1 too, since TLS
# would reject them first.
begin with 3 brokers
put orders with 3 replicas under load, with pauses of 10ms
start a load of transactions with pauses of 100ms
wait for the loads

flip bits between brokers 1 and 2,3
flip bits between brokers 2 and 3
wait 25s
mend the links of brokers 1,2

expect writes within 5s
expect orders in sync within 1m
