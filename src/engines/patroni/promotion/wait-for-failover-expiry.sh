# Waits until a failover request to $1 has expired: Patroni checks for one every loop_wait (10 s by default), and cannot cancel it.
deadline=$(($(date +%s) + 30))
while [ "$(date +%s)" -lt "$deadline" ]; do
  if [ "$(read_leader)" = "$1" ]; then failed "$1 is the leader: the failover succeeded"; fi
  sleep 0.5
done
ok
