# The only broker of a young cluster is destroyed before its partitions have other replicas. Health
# advised a recovery that the brokers refused.
begin with 1 brokers
create topic orders with 1 partitions and 1 replicas
start a franz-go producer on orders/0
start a sdk consumer of orders in group billing
wait 5s
stop brokers 1
give the segments of brokers 1 to root
start brokers 1
add brokers 2,3
wait 20s
destroy brokers 1
call the operator
