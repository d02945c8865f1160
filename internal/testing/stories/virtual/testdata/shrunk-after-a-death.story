# A machine dies just before partitions are reduced to one replica. It still counted as caught up, so a
# leader removed the working follower first, and was left without a majority.
begin with 3 brokers
create topic clicks with 6 partitions and 3 replicas
wait 10s
destroy brokers 3
give clicks 1 replicas
wait 50s
