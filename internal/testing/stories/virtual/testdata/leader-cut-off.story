# A leader is cut off from its peers, but not from its clients. They must find the new leader.
begin with 3 brokers
create topic orders with 1 partitions and 3 replicas
move orders/0 to brokers 1,2,3
start a librdkafka producer on orders/0
wait 5s
cut brokers 1 from 2,3
wait 80s
