# Only small packets reach a broker. It did not count itself as cut off, and in one run of three kept
# its clients. That depends on the phases of its connections, so no shorter story shows it.
use the previous release
begin with 5 brokers in racks a,-,b,b,c
create topic orders with 3 partitions and 3 replicas
create topic audit with 1 partitions and 3 replicas
limit the age of audit to 1m
write 1KiB to audit/0
start a librdkafka producer on orders/0
start a librdkafka producer on orders/1
start a librdkafka producer on orders/2
start a librdkafka transactor on orders/0
start a java reader on orders/1
wait 5s
copy the folders of brokers 1
wait 5s
stop brokers 1
move the folders of brokers 1 onto their copies
start brokers 1
wait 1s
stop brokers 3
wait 10s
start brokers 3
wait 5s
power off brokers 2
corrupt audit/0 on brokers 2
start brokers 2
wait 10s
balance the cluster
wait 10s
wait 105s
wait 5s
upgrade the brokers in turn
wait 50s
start a sdk producer on audit/0
restart the brokers in turn
wait 35s
restart the brokers in turn
wait 35s
restart the brokers in turn
wait 35s
restart the brokers in turn
wait 1s
destroy brokers 3
wait 20s
decommission brokers 4
wait 105s
write 512KiB to orders/1
wait 20s
start a librdkafka reader on orders/0
slow the syncs of brokers 1,5 to 400ms
wait 20s
mend the disks of brokers 1,5
wait 10s
drop large packets between brokers 2 and 1,5
wait 80s
wait 50s
mend the links of brokers 2
wait 2s
