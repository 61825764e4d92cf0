# Makes the server read-only, disconnects its clients, and returns the GTIDs that it has executed. Makes the server writable
# again if running transactions do not release their locks in time.
if ! (sql "SET SESSION lock_wait_timeout = 10; $set_read_only;"); then
  sql "$set_writable;"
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
executed=$(sql "$select_executed;")
ok "$executed"
