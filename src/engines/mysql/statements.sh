# SQL statements of this product. They are read from standard input, so that no secret appears on a command line.
if has_open_client; then
  version=${open_version-} user=${open_user-} server_host=${open_host-} client_options=${open_options-}
else
  log_in 'SELECT VERSION()' || exit_on_error 1 "$reply"
  # The version is on the last line, after warnings.
  version=$(printf '%s\n' "$reply" | tail -n 1)
fi
case $version in
*MariaDB* | 5.* | 8.0.[0-9] | 8.0.[0-9][!0-9]* | 8.0.1[0-9]* | 8.0.2[0-5]*)
  replica=SLAVE option_prefix=MASTER change_source='CHANGE MASTER TO' public_key=GET_MASTER_PUBLIC_KEY ;;
*) replica=REPLICA option_prefix=SOURCE change_source='CHANGE REPLICATION SOURCE TO' public_key=GET_SOURCE_PUBLIC_KEY ;;
esac
start_replica="START $replica" stop_replica="STOP $replica" reset_replica="RESET $replica ALL" port=${option_prefix}_PORT
case $version in *MariaDB* | 5.* | 8.[01].*) binlog_status='SHOW MASTER STATUS' ;; *) binlog_status='SHOW BINARY LOG STATUS' ;; esac
# A persisted variable survives a restart.
case $version in *MariaDB* | 5.*) set_global='SET GLOBAL' ;; *) set_global='SET PERSIST' ;; esac
case $version in
*MariaDB*)
  family=mariadb gtid='MASTER_USE_GTID = slave_pos' set_read_only='SET GLOBAL read_only = ON' set_writable='SET GLOBAL read_only = OFF'
  select_executed='SELECT @@GLOBAL.gtid_current_pos' logged_gtids=@@GLOBAL.gtid_binlog_pos wait_for_gtids='SELECT MASTER_GTID_WAIT' ;;
*)
  family=mysql gtid="${option_prefix}_AUTO_POSITION = 1" set_read_only="$set_global super_read_only = ON"
  set_writable="$set_global super_read_only = OFF; $set_global read_only = OFF"
  select_executed='SELECT @@GLOBAL.gtid_executed' logged_gtids=@@GLOBAL.gtid_executed wait_for_gtids='SELECT WAIT_FOR_EXECUTED_GTID_SET' ;;
esac
# Runs the statements $1. If the connection is lost (errors 2000 to 2999), it is unknown what they changed; other errors are those of
# the server. `echo` would replace backslashes in passwords. In binary mode, the client runs no commands of its own, such as `\!`.
sql() {
  settings='SET NAMES utf8mb4; SET SESSION TRANSACTION READ WRITE;'
  if keeps_session "$1" && has_open_client; then
    if in_open_client "$settings $1"; then printf %s "$open_reply" && return; fi
    case $open_reply in *ERROR*) client_error=$open_reply ;; *) unknown "the client has ended" ;; esac
  else
    { client_error=$(printf '%s\n' "$settings $1" |
      run_client --binary-mode --default-character-set=utf8mb4 --skip-column-names --raw 2>&1 >&4 4>&-) && return; } 4>&1
  fi
  printf '%s\n' "$client_error" >&2
  # 3724: Group Replication still works on an earlier statement, which can take longer than one attempt.
  # 1947: the binary log of MariaDB has grown since `continue_after_last_gtid` read its end.
  case $client_error in
    *'ERROR 2'[0-9][0-9][0-9]' '*) unknown ;;
    *'ERROR 3724 '*) again ;;
    *'ERROR 1947 '*) failed "a client that can bypass read_only is still writing" ;;
    *) failed ;;
  esac
}
# Ends the sessions of clients, also those that are still logging in, and prints their number. Their uncommitted transactions are rolled
# back. With $1, only the sessions with a lower ID.
disconnect() {
  clients=$(sql "SELECT CONCAT('KILL ', ID, ';') FROM information_schema.processlist WHERE ID <> CONNECTION_ID() ${1:+AND ID < $1}
    AND (COMMAND NOT IN ('Connect', 'Daemon') OR USER = 'unauthenticated user') AND COMMAND <> 'Killed'
    AND COMMAND NOT LIKE 'Binlog Dump%' AND USER NOT IN ('system user', 'event_scheduler', 'mysql.session');")
  # Some may have disconnected already (error 1094), which would end the open client. Only MariaDB can ignore that on the server.
  kills="EXECUTE IMMEDIATE 'BEGIN NOT ATOMIC DECLARE CONTINUE HANDLER FOR 1094 BEGIN END; $clients END'"
  if [ -n "$clients" ] && ! { [ "$family" = mariadb ] && has_open_client && in_open_client "$kills"; }; then
    printf '%s\n' "$clients" | run_client --force 2>/dev/null || true
  fi
  # shellcheck disable=SC2086 # two words for each
  set -- $clients
  echo $(($# / 2))
}
# Ends all other sessions of MariaDB that exist now, and verifies that. A session keeps the default for transactions that it got when it connected.
end_earlier_sessions() {
  last_id=$(sql "SHOW GLOBAL STATUS LIKE 'Connections';")
  first_new=$((${last_id##*[!0-9]} + 1))
  for _ in 1 2 3 4 5; do
    sessions=$(disconnect "$first_new")
    if [ "$sessions" = 0 ]; then return; fi
  done
  failed "$sessions sessions do not end"
}
# Prints a line if new transactions of MariaDB are read-only by default, as after `fence.sh`.
has_read_only_default() {
  if [ "$family" = mysql ]; then return; fi
  sql "SHOW GLOBAL VARIABLES WHERE Variable_name IN ('tx_read_only', 'transaction_read_only') AND Value = 'ON';"
}
# Makes new transactions writable by default again. Sessions keep their default, so they are ended.
reset_read_only_default() {
  is_fenced=$(has_read_only_default)
  if [ -z "$is_fenced" ]; then return; fi
  sql 'SET GLOBAL TRANSACTION READ WRITE;'
  end_earlier_sessions
}
# Makes the server writable.
make_writable() {
  remove_read_only_option
  sql "$stop_replica; $set_writable;"
  reset_read_only_default
}
# Makes a replica read-only, whatever its template does. MariaDB then starts so too, if it reads option files in its data directory.
# MySQL gets no more than read_only: start scripts write as root.
keep_replica_read_only() {
  is_read_only=$(sql 'SELECT @@GLOBAL.read_only;')
  case $is_read_only in 0 | OFF) sql 'SET SESSION lock_wait_timeout = 20; SET GLOBAL read_only = ON;' ;; esac
  if [ "$family" = mysql ]; then return; fi
  data_directory=$(sql 'SELECT @@datadir;')
  add_read_only_option "$data_directory"
}
# Sets variables that exist on this server; names and values alternate.
set_variables() {
  while [ "$#" -gt 1 ]; do
    variable=$1 new_value=$2
    variable_row=$(sql "SHOW GLOBAL VARIABLES LIKE '$variable';")
    # After a needless SET GLOBAL, a value of the template would count as one that a restart loses.
    case $set_global:$variable_row in
      *: | 'SET GLOBAL':*"$new_value") ;;
      *) sql "$set_global $variable = $new_value;" ;;
    esac
    shift 2
  done
}
# Removes the read-only option of `add_read_only_option`.
remove_read_only_option() {
  if [ "$family" = mysql ]; then return; fi
  options=$(sql 'SELECT @@datadir;')/.my.cnf
  if [ ! -e "$options" ]; then return; fi
  others=$(without_read_only_option <"$options")
  printf '%s' "${others:+$others
}" >"$options"
}
# Returns the file where `save-credentials.sh` saves the replication credentials.
credentials_file() {
  datadir=$(sql 'SELECT @@datadir;')
  printf '%s/.kubectl-stateful-source' "$datadir"
}
# Lets the next start decide by the configuration of its pod whether it is read-only.
forget_read_only() {
  remove_read_only_option
  if [ "$set_global" = 'SET PERSIST' ]; then sql 'RESET PERSIST IF EXISTS super_read_only; RESET PERSIST IF EXISTS read_only;'; fi
}
# Prints the value of a column of the replication status. Its name has $column_prefix before Source
# or Master, and $column_suffix after it.
replica_status() {
  column_prefix=$1 column_suffix=$2
  run_client --vertical -e "SHOW $replica STATUS" | while read -r name value; do
    case $name in "${column_prefix}Master$column_suffix:" | "${column_prefix}Source$column_suffix:") printf '%s\n' "$value" ;; esac
  done
}
# Makes MariaDB continue after the last transaction of each domain. gtid_current_pos would leave out those of an earlier server_id.
continue_after_last_gtid() {
  gtids=$(sql "SELECT REPLACE(CONCAT_WS(' ', @@GLOBAL.gtid_slave_pos, @@GLOBAL.gtid_binlog_pos), ',', ' ');")
  last='' domain=''
  # shellcheck disable=SC2086 # several words
  for one in $(printf '%s\n' $gtids | sort -t - -k 1,1n -k 3,3nr); do
    if [ "${one%%-*}" != "$domain" ]; then last=${last:+$last,}$one domain=${one%%-*}; fi
  done
  sql "SET GLOBAL gtid_slave_pos = '$last';"
}
