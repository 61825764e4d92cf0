# Shuts down a primary that is configured to restart as a standby. A fast shutdown closes client sessions and sends all WAL to the standbys.
# With "on-request", reports ready and waits for a line on stdin before the shutdown.
if [ "$is_standby" = true ]; then
  ready
  ok
fi
if [ ! -e "$dir/standby.signal" ]; then failed "standby.signal is missing: the server would restart as a primary"; fi
postmaster_pid=$(head -n 1 "$dir/postmaster.pid")
if [ "${1-}" = on-request ]; then
  ready
  read -r _ || failed "no shutdown request received: the primary keeps running"
fi
kill -INT "$postmaster_pid"
ok
