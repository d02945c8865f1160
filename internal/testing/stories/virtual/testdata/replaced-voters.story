# Two of five brokers are lost for good. They must lose their votes, so that a third may fail.
begin with 5 brokers
create topic orders with 1 partitions and 3 replicas
destroy brokers 1
wait 45s
destroy brokers 2
wait 105s
