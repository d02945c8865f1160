# A zone is away until its replicas are replaced, and returns. The replicas must go back to it.
begin with 5 brokers in racks a,a,b,b,c
create topic orders with 2 partitions and 1 replicas
give orders 3 replicas
power off brokers 3,4
wait 50s
start brokers 3,4
