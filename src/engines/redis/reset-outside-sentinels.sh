# Makes each of them discard and rediscover the replicas and sentinels of the master $master_name.
# The others can vote meanwhile.
master_name=$1

for address in $sentinels; do
  reply=$(if use_sentinel "$address"; then cli SENTINEL RESET "$master_name"; else echo "$refusal"; fi)
  if [ "$reply" != 1 ]; then failed "SENTINEL RESET $master_name at $address: $reply"; fi
  sleep 3
done
ok
