# A worker with a backlog loses the network, and its group goes on. It must stop handling its partition.
begin with 1 brokers
create topic orders with 2 partitions and 1 replicas
start a service shop on orders with seed 1
start a worker clerk1 of orders in group clerks
start a worker clerk2 of orders in group clerks
wait 60s
disconnect clerk1
wait 45s
reconnect clerk1
wait 20s
