# Partitions have just grown from one replica, and a corrupt file takes that change from the first one's
# log. That replica took itself for the only voter, and led without the entries that the others had.
begin with 3 brokers
create topic orders with 3 partitions and 1 replicas
give orders 3 replicas
create topic clicks with 1 partitions and 3 replicas
limit the size of clicks to 512KiB
start a franz-go consumer of orders in group orders-franz-go
start a librdkafka reader on orders/1
wait 5s
power off brokers 3
corrupt orders/0 on brokers 3
corrupt orders/1 on brokers 3
corrupt orders/2 on brokers 3
start brokers 3
wait 20s
