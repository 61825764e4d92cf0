# In an exchange of volumes, the data is promoted in the pod of the candidate. With archive_mode off
# there, the new history file is never archived, and a restore ends on the old timeline.
# The order of these tests matters: the archiver renames .ready to .done.
has_mark() { [ -e "$dir/pg_wal/archive_status/$1.ready" ] || [ -e "$dir/pg_wal/archive_status/$1.done" ]; }
mark_ready() {
  if has_mark "$1"; then return; fi
  touch "$dir/pg_wal/archive_status/$1.ready" && chown_to_server "$dir/pg_wal/archive_status/$1.ready"
}
# Marks the files from before the restart of the primary. Fails if one may be recycled already.
queue_timeline() {
  current_segment=$(connect -c 'SELECT pg_walfile_name(pg_current_wal_lsn())') || return
  prefix=$(printf %.8s "$current_segment")
  if [ ! -e "$dir/pg_wal/$prefix.history" ] || has_mark "$prefix.history"; then return 0; fi

  for segment in "$dir/pg_wal/$prefix"????????????????; do
    if [ "${segment##*/}" = "$current_segment" ]; then break; fi
    mark_ready "${segment##*/}" || return
  done
  mark_ready "$prefix.history" || return
  first_segment=$(connect -c "SELECT max(pg_walfile_name(line[1]::pg_lsn) COLLATE \"C\")
    FROM regexp_matches(pg_read_file('pg_wal/$prefix.history'), '^[0-9]+[[:space:]]+([0-9A-F]+/[0-9A-F]+)', 'gn') AS line") || return
  [ -e "$dir/pg_wal/$first_segment" ]
}
# No member has the timeline 0, so no rejoin removes that record.
queue_timeline_or_warn() {
  if queue_timeline; then return; fi
  update_gaps connect 0 '' || true
  warn_of_gap
}
