# A broker is cut off until it is replaced. Health said to start it.
begin with 4 brokers
create topic orders with 2 partitions and 3 replicas
cut brokers 4 from 1,2,3
wait 60s
call the operator
