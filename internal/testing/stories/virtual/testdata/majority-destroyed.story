# Two of a partition's three replicas are destroyed, and the metadata keeps its majority. Health must
# advise the recovery, since a decommission would wait for a leader for ever.
begin with 5 brokers
create topic orders with 1 partitions and 3 replicas
move orders/0 to brokers 1,2,3
destroy brokers 1,2
wait 40s
