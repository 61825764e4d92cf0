# Makes each of them discard and rediscover the replicas and sentinels of the master $master_name.
# The others can vote meanwhile.
master_name=$1

for address in $sentinels; do
  reply=$(use_sentinel "$address" && cli SENTINEL RESET "$master_name")
  if [ "$reply" != 1 ]; then failed "SENTINEL RESET $master_name at $address: $reply"; fi
  sleep 3
done
ok
