# Makes each of them discard and rediscover the replicas and sentinels of the master $2. The others can vote meanwhile.
for address in $sentinels; do
  reply=$(use_sentinel "$address" && cli SENTINEL RESET "$2")
  if [ "$reply" != 1 ]; then failed "SENTINEL RESET $2 at $address: $reply"; fi
  sleep 3
done
ok
