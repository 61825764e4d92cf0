# Functions that pass the unarchived WAL of a former primary to the archiver of the current one.
# Only that archiver is known to reach the archive: a helper pod lacks the shared volumes and the
# token of a member, and a standby may have another template.
# They use the data directory $dir, and the connection string $primary_server of the superuser.
archive_status=$dir/pg_wal/archive_status
# The file that the primary has queued, the time, and the failures of its archiver until then.
queued_record=$dir/kubectl-stateful.archiving
on_primary() {
  PGOPTIONS='-c search_path=pg_catalog -c statement_timeout=60s -c default_transaction_read_only=off' \
    psql -XAtqw -v ON_ERROR_STOP=1 -d "$primary_server" "$@"
}
# Runs a shell command in the WAL directory of the primary.
in_primary_wal() { on_primary -c "COPY (SELECT WHERE false) TO PROGRAM 'cd pg_wal && $1'"; }
switch_primary_wal() { on_primary -o /dev/null -c "SELECT pg_logical_emit_message(false, 'kubectl-stateful', ''), pg_switch_wal()"; }
# Whether a restore of the primary needs the file $1, by its timeline $history and $segment_bytes.
# The segment in which a timeline ends is also the first one of the next timeline, and later ones
# have only discarded transactions.
is_needed() {
  case ${1%.history} in *[!0-9A-F]*) return 1 ;; esac
  case $1 in ????????.history | ????????????????????????) ;; *) return 1 ;; esac
  while read -r ended_timeline end_lsn _; do
    if [ "$ended_timeline" != $((0x$(printf %.8s "$1"))) ]; then continue; fi
    case $1 in *.history) return 0 ;; esac
    case $end_lsn$segment_bytes in *[!0-9A-F/]*) return 1 ;; esac
    [ $((0x${1#????????})) -lt $((0x${end_lsn%/*} * 4294967296 + 0x${end_lsn#*/} / segment_bytes)) ]
    return
  done <<END
$history
END
  return 1
}
# Makes the archiver of the primary archive the file $1. The primary may still have it from its time
# as a standby, marked as done.
queue_file() {
  if in_primary_wal "test -e $1 && (test -e archive_status/$1.ready || mv archive_status/$1.done archive_status/$1.ready) && test -e $1" 2>/dev/null; then
    return
  fi
  file_bytes=$(wc -c <"$dir/pg_wal/$1") || return
  # The rows of a temporary table cause no WAL, and a rollback waits for no standby.
  base64 <"$dir/pg_wal/$1" | on_primary -c BEGIN -c 'CREATE TEMPORARY TABLE wal (number serial, line text)' \
    -c 'COPY wal (line) FROM STDIN' \
    -c "COPY (SELECT line FROM wal ORDER BY number) TO PROGRAM 'base64 -d >pg_wal/kubectl-stateful'" -c ROLLBACK || return
  in_primary_wal "test \$(wc -c <kubectl-stateful) = $file_bytes && mv kubectl-stateful $1 && rm -f archive_status/$1.done && : >archive_status/$1.ready"
}
# Waits until the primary has archived the file $1. Fails after three failed attempts, or 5 minutes.
# Calls $2 while it waits, which may end the script: the next one continues.
archive_file() {
  queued_file=''
  if [ -e "$queued_record" ]; then read -r queued_file queued_at failures <"$queued_record"; fi
  if [ "$queued_file" != "$1" ]; then
    failures=$(on_primary -c "SELECT failed_count FROM pg_stat_archiver WHERE NOT pg_is_in_recovery()
      AND current_setting('archive_mode') <> 'off' AND concat(current_setting('archive_command'), current_setting('archive_library', true)) <> ''")
    if [ -z "$failures" ]; then return 1; fi
    queue_file "$1" || return
    queued_at=$(date +%s)
    # The volume of a failed primary may be full. Its helper pod does not need the record.
    echo "$1 $queued_at $failures" >"$queued_record" && chown "$(stat -c %u:%g "$dir/PG_VERSION")" "$queued_record"
    # The archiver looks for files only once a minute. A reload would also wake it, but apply edited settings.
    archiver=$(on_primary -c "SELECT pid FROM pg_stat_activity WHERE backend_type = 'archiver'")
    if [ -n "$archiver" ]; then
      in_primary_wal "kill -USR1 $archiver"
    else
      # Before version 14, the archiver is not listed.
      switch_primary_wal
    fi
  fi
  while :; do
    progress=$(on_primary -c "SELECT CASE WHEN (pg_stat_file('pg_wal/archive_status/$1.ready', true)).size IS NULL THEN 'archived'
      WHEN failed_count >= $failures + 3 THEN 'failed' END FROM pg_stat_archiver")
    if [ "$progress" = archived ]; then return 0; fi
    if [ "$progress" = failed ] || [ "$(date +%s)" -gt $((queued_at + 300)) ]; then break; fi
    "$2" "$1"
    sleep 0.2
  done
  # A file that the archive refuses would block all later ones.
  in_primary_wal "mv archive_status/$1.ready archive_status/$1.done"
  # The archiver counts as failing until it has archived another file.
  switch_primary_wal
  return 1
}
# Archives the waiting files one at a time, so that they cannot fill the volume of the primary. Stops
# at a file that fails, and sets $gap_timeline. For $1, see $2 of `archive_file`.
# The newest file comes first: the oldest ones may be duplicates, which many archives refuse. A server
# marks its segments from before archive_mode, and may crash before it has marked a file as done.
archive_waiting_files() {
  gap_timeline='' newest_first=''
  for ready_file in "$archive_status"/*.ready; do
    wal_file=${ready_file##*/}
    case ${wal_file%%.*} in *[!0-9A-F]*) continue ;; esac
    newest_first="${wal_file%.ready} $newest_first"
  done
  for wal_file in $newest_first; do
    if ! is_needed "$wal_file"; then continue; fi
    "$1" "$wal_file"
    if ! archive_file "$wal_file" "$1"; then
      gap_timeline=$((0x$(printf %.8s "$wal_file")))
      break
    fi
    mv "$archive_status/$wal_file.ready" "$archive_status/$wal_file.done" || true
  done
  rm -f "$queued_record"
}
