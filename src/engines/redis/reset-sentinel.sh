# Makes the sentinel of this container discard and rediscover the replicas and sentinels of the
# master $master_name. Safe to repeat.
master_name=$1

reply=$(cli SENTINEL RESET "$master_name")
if [ "$reply" != 1 ]; then failed "SENTINEL RESET $master_name: $reply"; fi
ok
