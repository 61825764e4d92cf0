# Opens a client that the scripts of one downtime share, as the descriptors 5 (its input) and 8 (its output). Starting one takes longer than
# most statements. It ends with this shell, and so with the connection of the plugin.
log_in "SHOW GLOBAL STATUS LIKE 'Threads_connected'; SELECT @@max_connections, VERSION()" || failed "$reply"
# shellcheck disable=SC2046 # the columns of both rows
set -- $(printf '%s\n' "$reply" | tail -n 2)
connected=$2 max_connections=$3
open_version=$4 open_user=$user open_host=$server_host open_options=$client_options
# The last connections must stay free for the probes.
if [ "$((connected + 4))" -lt "$max_connections" ] && fifos=$(mktemp -d) && mkfifo "$fifos/in" "$fifos/out"; then
  # Descriptor 9 lets `kill_earlier_scripts` end it, with a statement that hangs.
  run_client --binary-mode --default-character-set=utf8mb4 --skip-column-names --raw --unbuffered --skip-reconnect \
    <"$fifos/in" >"$fifos/out" 2>&1 9</dev/full &
  exec 5>"$fifos/in" 8<"$fifos/out"
  # The server, as process 1, would never reap it.
  trap 'exec 5>&- 8<&-; wait' EXIT
  # It is random, so that no name in the database can be taken for it.
  open_marker=$fifos
  in_open_client 'SET @sql_mode = @@sql_mode, @lock_wait_timeout = @@lock_wait_timeout;' || true
fi
if [ -n "${fifos-}" ]; then rm -r "$fifos"; fi
