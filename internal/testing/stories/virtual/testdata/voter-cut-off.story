# One voter is destroyed, and the others are cut apart. Health advised to give up one that runs.
begin with 3 brokers
create topic orders with 1 partitions and 3 replicas
write 1KiB to orders/0
destroy brokers 2
cut brokers 1 from 3
wait 5s
call the operator
