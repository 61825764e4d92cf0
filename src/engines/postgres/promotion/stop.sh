# Shuts down a primary that is configured to restart as a standby. A fast shutdown closes client
# sessions and sends all WAL to the standbys. With "on-request", reports ready and waits for a line
# on stdin before the shutdown. Otherwise $candidate is the candidate's application_name.
when=$1 candidate=${2-}

if [ "$is_standby" = true ]; then
  ready
  ok
fi
if [ ! -e "$dir/standby.signal" ]; then failed "standby.signal is missing: the server would restart as a primary"; fi
postmaster_pid=$(head -n 1 "$dir/postmaster.pid")
if [ "$when" = on-request ]; then
  # The shutdown checkpoint is part of the write pause. This one makes it short; it may take longer than the candidate waits.
  connect -c "SET statement_timeout = '3s'" -c CHECKPOINT || true
  ready
  read -r _ || failed "no shutdown request received: the primary keeps running"
  # kube-proxy applies the new Service meanwhile.
  sleep 0.1
elif [ -n "$candidate" ]; then
  # The shutdown waits for every standby, also for one that hangs. Only the candidate must receive all WAL now.
  walsenders=$(echo "SELECT pid FROM pg_stat_replication WHERE application_name <> :'candidate'" | sql -v "candidate=$candidate")
  # shellcheck disable=SC2086 # several words
  { sleep 3 && kill -0 "$postmaster_pid" && kill -TERM $walsenders; } </dev/null >/dev/null 2>&1 3>&- &
fi
kill -INT "$postmaster_pid"
ok
