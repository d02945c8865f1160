# Most disks are slow, so no broker stands out. Health must name them all the same.
begin with 3 brokers
slow the syncs of brokers 1,2 to 400ms
wait 20s
