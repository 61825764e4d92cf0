# The receiver (I/O thread) of a replica. The relay log of a delayed replica has transactions that
# its next source may be unable to send again, so only the receiver is changed.
# https://dev.mysql.com/doc/refman/8.0/en/change-replication-source-to.html
# Prints the column of the replication status whose name ends with $1.
status_column() {
  run_client --vertical -e "SHOW $replica STATUS" | while read -r name value; do
    case $name in *"$1:") printf '%s\n' "$value" ;; esac
  done
}
is_delayed() { case $(status_column SQL_Delay) in '' | 0) return 1 ;; esac; }
is_receiving() { [ "$(status_column _IO_Running)" = Yes ]; }
# Stops the threads that a change of the position needs, and sets $file and $offset to that position.
stop_at_position() {
  if is_delayed; then
    sql "$stop_replica IO_THREAD;"
    file=$(replica_status '' _Log_File) offset=$(replica_status Read_ _Log_Pos)
  else
    sql "$stop_replica;"
    file=$(replica_status Relay_ _Log_File) offset=$(replica_status Exec_ _Log_Pos)
  fi
}
# Follows `stop_at_position`: makes the receiver continue with the file $1 at the offset $2.
set_position() {
  change="$change_source ${option_prefix}_LOG_FILE = '$1', ${option_prefix}_LOG_POS = $2"
  if ! is_delayed; then
    sql "$change;"
  elif [ "$family" = mysql ]; then
    # MySQL keeps the relay log while the applier runs.
    sql "$start_replica SQL_THREAD; $change;"
  else
    # MariaDB keeps it if the statement has a position in it, which turns relay_log_purge off.
    sql "$stop_replica;"
    relay_file=$(status_column Relay_Log_File) relay_offset=$(status_column Relay_Log_Pos)
    sql "SET @purge = @@relay_log_purge; $change, RELAY_LOG_FILE = '$relay_file', RELAY_LOG_POS = $relay_offset;
      SET GLOBAL relay_log_purge = @purge;"
  fi
}
# Ends a script that has started the receiver. The plan has no check of a delayed replica, so its failure is a warning.
finish_attaching() {
  if ! is_delayed; then ok; fi
  for _ in 1 2 3 4 5 6 7 8 9 10; do
    # A source that lacks the requested transactions first accepts the connection.
    sleep 1
    if is_receiving; then ok; fi
  done
  error_number=$(status_column Last_IO_Errno) || error_number=unknown
  ok "warning: the delayed replica receives no transactions (error $error_number), and may need a rebuild"
}
