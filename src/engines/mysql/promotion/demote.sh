# Makes the old primary replicate from the new one. Reads the credentials and connection options
# from standard input. The remaining arguments are variables and their values.
source_host=$1 source_port=$2
shift 2

receive
if [ -z "$received" ]; then failed "no replication credentials received"; fi
require_received 'A-Za-z0-9_=. '
# A failed primary still has enabled events.
suspend_events_of_replica TRUE
# The server quotes the texts.
options="''" start=$gtid
for field in $received; do
  name=${field%%=*} value=${field#*=}
  case $name:$value in
    *:*[!0-9A-Fa-f.]*) failed "the replication option $name has an invalid value" ;;
    USER:* | PASSWORD:* | SSL_CA:?* | SSL_CAPATH:?* | SSL_CERT:?* | SSL_CIPHER:?* | SSL_KEY:?* | PUBLIC_KEY_PATH:?*)
      options="$options, ', ${option_prefix}_$name = ', QUOTE(UNHEX('$value'))" ;;
    *:) ;;
    LOG_FILE:*) start=$(sql "SELECT CONCAT('${option_prefix}_LOG_POS = 4, ${option_prefix}_LOG_FILE = ', QUOTE(UNHEX('$value')));") ;;
    CONNECT_RETRY:* | RETRY_COUNT:* | HEARTBEAT_PERIOD:* | SSL:* | SSL_VERIFY_SERVER_CERT:*) options="$options, ', ${option_prefix}_$name = $value'" ;;
    GET_PUBLIC_KEY:*) options="$options, ', $public_key = $value'" ;;
    *) failed "$name is not a replication option" ;;
  esac
done
options=$(sql "SELECT CONCAT($options);")
keep_replica_read_only
datadir=$(sql 'SELECT @@datadir;')
cloned=$datadir/.kubectl-stateful-cloned position=$datadir/.kubectl-stateful-position
# An earlier attempt may have started replication, and must not be repeated from the same position.
if [ "$start" != "$gtid" ] || [ -e "$position" ]; then
  file=$(replica_status Relay_ _Log_File)
  if [ -n "$file" ]; then sql "$start_replica;" && ok; fi
fi
sql "$stop_replica; $reset_replica;"
# A clone has no history in its binary log. Without that of the primary, it would look as if it had skipped its own transactions.
if [ -e "$cloned" ]; then
  state=$(tr -cd '0-9,-' <"$cloned")
  has_binlog=$(sql "$set_read_only; SELECT @@log_bin;")
  if [ -n "$state" ] && [ "$has_binlog" = 1 ]; then sql "RESET MASTER; SET GLOBAL gtid_binlog_state = '$state';"; fi
  rm -f "$cloned"
fi
if [ -e "$position" ]; then
  read -r file offset <"$position"
  start="${option_prefix}_LOG_FILE = '$file', ${option_prefix}_LOG_POS = $offset"
fi
if [ "$family" = mariadb ]; then continue_after_last_gtid; fi
set_variables "$@"
# QUOTE escapes with backslashes, which a mode can disable.
sql "SET SESSION sql_mode = ''; $change_source ${option_prefix}_HOST = '$source_host', $port = $source_port$options, $start;"
# The applier must not inherit the read-only default of `fence.sh`.
is_fenced=$(has_read_only_default)
if [ -n "$is_fenced" ]; then
  sql "SET GLOBAL TRANSACTION READ WRITE; $start_replica; SET GLOBAL TRANSACTION READ ONLY;"
  end_earlier_sessions
else
  sql "$start_replica;"
fi
# May exist after an interrupted failover.
file=$(credentials_file)
rm -f "$file" "$position"
ok
