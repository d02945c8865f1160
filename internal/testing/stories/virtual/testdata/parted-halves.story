# Only small packets pass between two halves. Heartbeats kept the leaders in the half without a majority.
begin with 4 brokers in racks a,a,b,c
create topic orders with 2 partitions and 3 replicas
move orders/0 to brokers 1,3,4
move orders/1 to brokers 2,3,4
start a franz-go producer on orders/0
start a franz-go producer on orders/1
wait 20s
drop large packets between brokers 1,2 and 3,4
write 512KiB to orders/0
write 512KiB to orders/1
wait 100s
