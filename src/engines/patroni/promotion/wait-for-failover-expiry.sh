# Waits until a failover request to $candidate has expired: Patroni checks for one every loop_wait
# (10 s by default), and cannot cancel it.
candidate=$1

deadline=$(($(date +%s) + 30))
while [ "$(date +%s)" -lt "$deadline" ]; do
  if [ "$(read_leader)" = "$candidate" ]; then failed "$candidate is the leader: the failover succeeded"; fi
  sleep 0.5
done
ok
