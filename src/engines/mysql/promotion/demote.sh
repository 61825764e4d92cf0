# Makes the old primary replicate from the new one. Reads the credentials and connection options
# from standard input. The remaining arguments are variables and their values.
source_host=$1 source_port=$2
shift 2

receive
parse_source_options
# A failed primary still has enabled events.
suspend_events_of_replica TRUE
# An earlier attempt may have started replication, and must not be repeated from the same position.
if [ "$start" != "$gtid" ] || [ -e "$(sql 'SELECT @@datadir;')/.kubectl-stateful-position" ]; then
  file=$(replica_status Relay_ _Log_File)
  if [ -n "$file" ]; then sql "$start_replica;" && ok; fi
fi
sql "$stop_replica; $reset_replica;"
# A clone has no history in its binary log. Without that of the primary, it would look as if it had skipped its own transactions.
cloned=$(sql 'SELECT @@datadir;')/.kubectl-stateful-cloned
if [ -e "$cloned" ]; then
  state=$(tr -cd '0-9,-' <"$cloned")
  has_binlog=$(sql "$set_read_only; SELECT @@log_bin;")
  if [ -n "$state" ] && [ "$has_binlog" = 1 ]; then sql "RESET MASTER; SET GLOBAL gtid_binlog_state = '$state';"; fi
  rm -f "$cloned"
fi
position=${cloned%-*}-position
if [ -e "$position" ]; then
  read -r file offset <"$position"
  start="${option_prefix}_LOG_FILE = '$file', ${option_prefix}_LOG_POS = $offset"
fi
if [ "$family" = mariadb ]; then continue_after_last_gtid; fi
set_variables "$@"
replicate_from "$source_host" "$source_port"
# May exist after an interrupted failover.
file=$(credentials_file)
rm -f "$file" "$position"
ok
