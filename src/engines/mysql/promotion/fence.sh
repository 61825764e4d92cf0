# Makes the server read-only, disconnects its clients, and returns the GTIDs that it has executed. Makes the server writable
# again if running transactions do not release their locks in time: all writers wait for as long as this statement does.
if ! (sql "SET SESSION lock_wait_timeout = 3; $set_read_only;") 3>/dev/null; then
  sql "$set_writable;"
  blockers=$(sql "SELECT CONCAT('session ', ID, ' of ', USER, ' (', COMMAND, ', ', TIME, ' s)') FROM information_schema.processlist
    WHERE ID <> CONNECTION_ID() AND TIME >= 3 AND USER NOT IN ('system user', 'event_scheduler') AND COMMAND IN ('Query', 'Execute')
    ORDER BY TIME DESC LIMIT 1;")
  if [ -n "$blockers" ]; then failed "writes did not stop within 3 s; the oldest statement is that of $blockers"; fi
  failed
fi
# read_only of MariaDB does not apply to root and other privileged users. A session can override this default.
if [ "$family" = mariadb ]; then
  sql 'SET GLOBAL TRANSACTION READ ONLY;'
  end_earlier_sessions
  # The next server on this data may not open its binary log, which alone knows the last transactions.
  if [ -n "${is_exchange:-}" ]; then continue_after_last_gtid; fi
else
  disconnect
fi
executed=$(sql "SET @fenced_at = NOW(6), @fenced_gtids = $logged_gtids; $select_executed;")
ok "$executed"
