# A broker is lost while a link is broken. Health must advise the link first, since a decommission needs it.
begin with 3 brokers
create topic orders with 3 partitions and 1 replicas
give orders 3 replicas
wait 5s
add brokers 4
wait 3s
destroy brokers 3
reject connections between brokers 2 and 1
