# Makes the sentinel of this container discard and rediscover the replicas and sentinels of the master $2. Safe to repeat.
reply=$(cli SENTINEL RESET "$2")
if [ "$reply" != 1 ]; then failed "SENTINEL RESET $2: $reply"; fi
ok
