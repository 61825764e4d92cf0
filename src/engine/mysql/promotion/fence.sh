# Makes the server read-only and disconnects its clients; their uncommitted transactions are rolled back. Makes the server
# writable again if running transactions do not release their locks in time.
if ! (sql "SET SESSION lock_wait_timeout = 10; $set_read_only;"); then
  sql "$set_writable;"
  failed
fi
clients=$(sql "SELECT CONCAT('KILL ', ID, ';') FROM information_schema.processlist WHERE ID <> CONNECTION_ID()
  AND COMMAND NOT IN ('Connect', 'Daemon') AND COMMAND NOT LIKE 'Binlog Dump%'
  AND USER NOT IN ('system user', 'event_scheduler', 'unauthenticated user', 'mysql.session');")
printf '%s\n' "$clients" | run_client --force 2>/dev/null || true # some may have disconnected already
ok
