# Functions that make a primary start as a standby the next time.
# A point-in-time recovery leaves these behind. A primary ignores them; a standby stops replaying there, or promotes itself.
require_no_recovery_target() {
  targets=$(sql -c "SELECT string_agg(name, ', ' ORDER BY name) FROM (
      SELECT DISTINCT ON (name) name, setting FROM (
        SELECT lower(name) AS name, setting, seqno FROM pg_file_settings
        UNION ALL SELECT name, setting, NULL FROM pg_settings WHERE source = 'command line'
      ) AS sources ORDER BY name, seqno DESC NULLS FIRST
    ) AS at_next_start
    WHERE name ~ '^recovery_target(_lsn|_name|_time|_xid)?\$' AND setting <> '' OR name = 'recovery_target_timeline' AND setting <> 'latest'")
  if [ -n "$targets" ]; then
    failed "remove $targets from its configuration first: as a standby, it would stop replicating or promote itself"
  fi
}
signal_standby() {
  : >"$dir/standby.signal"
  chown_to_server "$dir/standby.signal"
  sync "$dir/standby.signal" 2>/dev/null || sync
  sql -c CHECKPOINT
}
