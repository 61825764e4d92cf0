# Runs in a helper pod: rewinds (pg_rewind) or re-clones (pg_basebackup) a failed primary. The old
# data is deleted only after the base backup completes.
# Uses $dir, $primary_host, $slot, $public_conninfo, $primary_server and $primary_identity of
# `connect-helper.sh`, and sets $method for the user.
# If the data loss is limited, it gets the end of the replicated WAL, and the commits after it.
replicated_end=${1-} announced_commits=${2-}

control_data() { as_owner pg_controldata -D "$dir" | values_of "$1:" | { read -r value && printf '%s\n' "$value"; } || true; }
# A primary that started on an empty volume is another database, and the old data may be the only copy. An unreadable control file is
# re-cloned.
system=$(control_data 'Database system identifier')
case $primary_identity in
  *"$system|"*) ;;
  *) failed "the system identifier of $primary_host is not $system, so it is another database: save the old data, then delete it" ;;
esac
needs_crash_recovery() {
  case $(control_data 'Database cluster state') in
    'in production' | 'in crash recovery' | 'shutting down') true ;;
    # Also the state of a primary that was stopped during its crash recovery, as in a crash loop. pg_rewind would overlook all WAL after the
    # last checkpoint. Only a standby records how far it has replayed.
    'shut down in recovery') [ ! -e "$dir/standby.signal" ] || [ "$(control_data 'Minimum recovery ending location')" = 0/0 ] ;;
    *) false ;;
  esac
}
# Sets $obstacle to the first error in the output $1 of a program that has failed, or else to its last line.
find_obstacle() {
  obstacle=$(printf '%s\n' "$1" | while read -r line; do
    case $line in *FATAL:* | *PANIC:* | *error:* | *fatal:*) printf '%s\n' "$line" && break ;; esac
  done)
  obstacle=${obstacle:-$(printf '%s\n' "$1" | tail -n 1)}
}
# Runs a program as the owner. If it fails, sets $obstacle.
try_as_owner() {
  output=$(as_owner "$@" 2>&1 </dev/null 3>&- 9<&-) && code=0 || code=$?
  printf '%s\n' "$output"
  [ "$code" != 0 ] || return 0
  find_obstacle "$output"
  obstacle=${obstacle:-$1 has exited with $code}
  return 1
}
# pg_rewind would complete the crash recovery itself, but without the arguments of the member's pod: it fails if only those arguments set
# wal_log_hints. pg_rewind also needs the WAL since the last common checkpoint, which the recovery would recycle.
# The single-user mode needs a name for the user, which only the entrypoint of an image may supply. So this is a whole server that
# accepts no client, archives nothing, and starts no background worker.
recover() {
  needs_crash_recovery || return 0
  # The member is fenced, and in this pod another process may have the ID in its lock file.
  rm -f "$dir/standby.signal" "$dir/postmaster.pid"
  prepare_own_start "$dir" reject
  options="$options -c fsync=off -c archive_mode=off -c autovacuum=off -c max_worker_processes=0 -c lc_messages=C"
  if try_as_owner pg_ctl -D "$dir" -s -t 86400 -l "$private/log" -o "$options" start &&
    try_as_owner pg_ctl -D "$dir" -s -t 86400 -m fast stop; then return 0; fi
  # pg_ctl only refers to the log.
  if [ -s "$private/log" ]; then cat "$private/log" && find_obstacle "$(cat "$private/log")"; fi
  return 1
}
# The dry run changes nothing, and fails if the data cannot be rewound.
rewind() {
  obstacle="$dir has no database"
  [ -e "$dir/PG_VERSION" ] && recover && try_as_owner pg_rewind --dry-run -D "$dir" --source-server="$primary_server" &&
    try_as_owner pg_rewind -D "$dir" --source-server="$primary_server"
}
ask_primary() { psql -XAtqw -F ' ' -d "$primary_server" -c 'SET search_path = pg_catalog' -c "$1"; }
# Prints the size in KiB of the tablespaces in $sizes that are on the file system of the directory $1.
size_on() {
  printf '%s\n' "$sizes" | {
    sum=0
    while read -r size location; do
      if [ "$(stat -Lc %d "${location:-$dir}")" = "$(stat -Lc %d "$1")" ]; then sum=$((sum + size)); fi
    done
    echo "$sum"
  }
}
require_space() {
  needed=$(size_on "$1")
  free=$(df -Pk "$1" | tail -n 1 | { read -r _ _ _ free _ && echo "$free"; })
  if [ "$free" -le "$needed" ]; then
    failed "$free KiB free in $1, but a copy in addition to the old data needs $needed KiB: expand the volume, or delete the old data"
  fi
}
clone() {
  if ! is_backup_taken; then
    tablespaces=$(ask_primary "SELECT location FROM pg_tablespace, pg_tablespace_location(oid) AS location WHERE location LIKE '/%'")
    sizes=$(ask_primary "SELECT pg_tablespace_size(oid) / 1024, substring(pg_tablespace_location(oid) FROM '^/.*') FROM pg_tablespace")
    prepare_places
    require_space "$dir"
    while IFS= read -r place; do require_space "$place"; done <"$places"
    take_backup ${slot:+-S "$slot"}
  fi
  install_backup
}
# A later attempt reports the method of this one. On a full volume, it cannot.
record_method() {
  method=$1
  printf '%s\n' "$method" >"$dir/kubectl-stateful.method" || true
}
method=$(cat "$dir/kubectl-stateful.method" 2>/dev/null) || method=
method=${method:-prepared by an earlier attempt}
# backup_label plus standby.signal means an earlier attempt finished. Crash recovery would now write divergent WAL.
if [ -e "$dir/backup_label" ] && [ -e "$dir/standby.signal" ]; then : >"$converted"; fi
if is_backup_taken; then
  clone
elif [ ! -e "$converted" ]; then
  # The failed primary may have committed more between the measurement and the end of its pod.
  if [ -n "$announced_commits" ]; then
    bin=$(dirname "$(command -v pg_rewind)")
    open_wal "$dir" "$bin"
    count_commits "$replicated_end"
    if [ "$wal_commits" -gt "$announced_commits" ]; then
      failed "the old primary has $wal_commits UNREPLICATED TRANSACTIONS instead of the announced $announced_commits, so its volume is unchanged"
    elif [ -z "$wal_end" ]; then
      failed "the old primary may have more UNREPLICATED TRANSACTIONS than the announced $announced_commits ($wal_message), so its volume is unchanged"
    fi
  fi
  if rewind; then
    record_method rewound
  else
    record_method "re-cloned, because it cannot be rewound: $obstacle"
    clone
  fi
  : >"$converted"
fi

