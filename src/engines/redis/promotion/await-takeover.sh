# Runs on the candidate while its master $master_host:$master_port runs `switchover.sh`, and saves
# the new role at once: after a restart with the old one, each would replicate from the other.
# Waits as long as the failover runs, also after the end of the plugin, but at most for a day.
master_host=$1 master_port=$2

ready
# The plugin sends its request to the master within 10 s.
patience_seconds=12
deadline=$(($(date +%s) + 86400))
while [ "$(date +%s)" -lt "$deadline" ]; do
  for _ in 1 2 3 4 5 6 7 8 9 10; do
    case $(replication_info) in *role:master*) save_role; ok ;; esac
    if [ "$patience_seconds" -lt 0 ]; then failed "the candidate has not taken over"; fi
    sleep 0.1
  done
  case $(replication_info -h "$master_host" -p "$master_port") in
    *master_failover_state:waiting-for-sync* | *master_failover_state:failover-in-progress*) patience_seconds=0 ;;
    *) patience_seconds=$((patience_seconds - 1)) ;;
  esac
done
unknown "the failover is still in progress"
