# Makes the data of this replica that of a primary. The server stays as read-only as it is: its binary log ends here.
datadir=$(sql 'SELECT @@datadir;')
# Whichever binary log the next server opens is not in this list. Files with its name may be left from an earlier time.
has_binlog=$(sql 'SELECT @@log_bin;')
{
  ls "$datadir"
  if [ "$has_binlog" = 1 ]; then sql 'SHOW BINARY LOGS;'; fi
} >"$datadir/.kubectl-stateful-before"
rm -f "$datadir/.kubectl-stateful-start"
if [ "$family" = mariadb ]; then carry_gtids; fi
sync
forget_read_only
sql "$stop_replica; $reset_replica;"
ok
