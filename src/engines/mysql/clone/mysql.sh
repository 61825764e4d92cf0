# Copies the primary with CLONE: https://dev.mysql.com/doc/refman/8.4/en/clone-plugin-remote.html
# $plugin is "temporary" if the primary has the clone plugin only for this copy.
plugin=$4
markers=$(shift 4 && echo "$@")
server=mysqld
# The redo log of the empty server is written in full, and then replaced.
small_log=--loose-innodb-redo-log-capacity=16M

require_innodb() {
  others=$(tables_with_engine "NOT IN ('InnoDB', 'MEMORY', 'BLACKHOLE', 'FEDERATED')")
  if [ -n "$others" ]; then failed "CLONE would leave tables empty: run ALTER TABLE ... ENGINE=InnoDB for $others"; fi
}
# The empty server has only root, without a password.
ask_empty() (
  unset MYSQL_PWD user
  ask_copy "$1"
)
as_literal() { ask_empty "SELECT QUOTE(UNHEX('$(printf %s "$1" | od -An -v -tx1 | tr -d ' \n')'));"; }
watch_sessions() {
  while sleep 1 && kill -0 "$server_pid" 2>/dev/null; do
    if has_blocked_too_long ask_primary; then
      : >"$work/blocked"
      kill -KILL "$server_pid"
    fi
  done
}
# Replaces the files of an empty server.
receive_files() {
  attempt mysqld --defaults-file="$options" --initialize-insecure --skip-log-bin --innodb-flush-method=nosync --skip-innodb-doublewrite "$small_log"
  # The recipient must have all plugins of the donor.
  libraries=$(ask_primary "SELECT GROUP_CONCAT(DISTINCT PLUGIN_LIBRARY SEPARATOR ';') FROM information_schema.plugins WHERE PLUGIN_STATUS = 'ACTIVE'")
  printf '%s\n' "plugin-load=\"$libraries\"" loose-mysql-native-password=ON loose-federated=ON "loose-mysqlx-socket=$socket.x" secure-file-priv=NULL >>"$options"
  start_server "$small_log"

  login=$(as_literal "${user:-root}")
  secret=$(as_literal "$password")
  watch_sessions &
  output=$(ask_empty "SET GLOBAL clone_valid_donor_list = '$primary_host:$primary_port';
    CLONE INSTANCE FROM $login@'$primary_host':$primary_port IDENTIFIED BY $secret;" 2>&1) || true
  if [ -e "$work/blocked" ]; then failed "$blocked_reason"; fi
  # This error means success: the server stops, because no supervisor can restart it.
  case $output in
    *'ERROR 3707 '*) wait "$server_pid" || true ;;
    # Some clients also print the statement.
    *) failed "$(printf '%s\n' "$output" | lines_like 'ERROR *')" ;;
  esac
}
copy_primary() {
  require_innodb
  receive_files
  # A table may have been created during the copy.
  require_innodb

  start_server
  position=$(ask_copy "SELECT BINLOG_FILE, BINLOG_POSITION FROM performance_schema.clone_status WHERE STATE = 'Completed';")
  if [ -z "$position" ]; then failed "the copy is incomplete: $(server_errors)"; fi
  has_gtids=$(ask_primary "SELECT @@gtid_mode = 'ON'")
  if [ "$has_gtids" = 0 ]; then printf '%s\n' "${position##*/}" >"$dir/.kubectl-stateful-position"; fi
  alter_events ask_copy "$as_on_replica" "STATUS = 'ENABLED'"
  if [ "$plugin" = temporary ]; then ask_copy "DELETE FROM mysql.plugin WHERE name = 'clone';"; fi
  stop_server
  rm -rf "$dir/#clone"
}
