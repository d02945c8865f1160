# Erasures go on through power cuts, the long absence of a broker, and a disk that returns with an old copy.
begin with 3 brokers
start a load of erasures with pauses of 5s
wait 12s
copy the folders of brokers 2

repeat 3 times
  wait 5s
  wait up to 1s
  power off brokers 1,2,3
  start brokers 1,2,3
end

wait 10s
stop brokers 3
wait 20s
start brokers 3
wait 20s

stop brokers 2
move the folders of brokers 2 onto their copies
start brokers 2
wait 20s
