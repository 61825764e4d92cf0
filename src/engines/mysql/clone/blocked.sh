# CLONE and mariadb-backup take a lock on the server. The copy is cancelled if sessions have
# waited for that lock during this many checks in a row, one a second.
max_blocked_checks=5
blocked_reason="the copy was cancelled, because its backup lock has blocked other sessions for $max_blocked_checks s"
blocked_checks=0
# Checks once. $1 is the command that runs a statement on the primary.
has_blocked_too_long() {
  waiting=$("$1" "SELECT COUNT(*) FROM information_schema.processlist
    WHERE (STATE = 'Waiting for backup lock' OR STATE LIKE 'Waiting for clone%')
    AND COMMAND <> 'clone' AND COALESCE(INFO, '') NOT LIKE 'BACKUP STAGE %'") || waiting=unknown
  # Blocked sessions may have used up the connections, so unknown counts as blocked.
  if [ "$waiting" = 0 ]; then blocked_checks=0; else blocked_checks=$((blocked_checks + 1)); fi
  [ "$blocked_checks" -ge "$max_blocked_checks" ]
}
