# The parts of a switchover. The safe path runs them as separate commands.

# Makes the server read-only, and disconnects its clients. Makes it writable again if running transactions do not release their locks in time.
fence() {
  if ! (sql "SET SESSION lock_wait_timeout = 10; $set_read_only;"); then
    sql "$set_writable;"
    failed
  fi
  # read_only of MariaDB does not apply to root and other privileged users. A session can override this default.
  if [ "$family" = mariadb ]; then
    sql 'SET GLOBAL TRANSACTION READ ONLY;'
    end_earlier_sessions
  else
    disconnect
  fi
}
# Ends the script if the server gets transactions besides those of $executed.
require_no_further_writes() {
  sleep 0.2
  later=$(sql "$select_executed;")
  if [ "$later" != "$executed" ]; then failed "a client that can bypass read_only is still writing"; fi
}
# Waits until this server has executed all GTIDs of $received.
catch_up() {
  require_received 'A-Za-z0-9_:, -'
  gtids=$(printf %s "$received" | tr -d ' ')
  # The old primary may not have executed any.
  if [ -z "$gtids" ]; then return; fi
  wait_result=$(sql "$wait_for_gtids('$gtids', 30);")
  if [ "$wait_result" != 0 ]; then failed "the transactions of the old primary were not applied within 30 s"; fi
}
# Makes this replica a writable primary. The replication settings are deleted last, because they are needed to cancel the promotion.
promote() {
  make_writable
  sql "$reset_replica;"
}
