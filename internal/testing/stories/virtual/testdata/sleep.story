# The machines wake after a night, with right clocks. The first records must be stored.
begin with 3 brokers
create topic orders with 1 partitions and 3 replicas
start a librdkafka producer on orders/0
wait 5s
skip 14h
start a franz-go producer on orders/0
wait 5s
