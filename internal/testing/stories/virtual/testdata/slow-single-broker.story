# Health said nothing about a slow disk in a cluster of fewer than three brokers.
begin with 1 brokers
create topic orders with 1 partitions and 1 replicas
slow the syncs of brokers 1 to 600ms
call the operator
