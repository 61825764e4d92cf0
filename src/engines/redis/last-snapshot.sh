# Functions for the snapshot that follows the last write of a server. `save_snapshot` needs $need, and the function `give_up`.
snapshot_started=$state.spare-last

# Returns once a snapshot that has begun in this step is complete, and leaves the reply to INFO in $persistence.
save_snapshot() {
  if [ ! -e "$snapshot_started" ]; then
    if [ "${need-}" = optional ]; then require_room "$(info_field persistence aof_current_size)"; fi
    start_child BGSAVE
    : >"$snapshot_started"
  fi
  for _ in 1 2 3 4 5 6 7 8 9 10; do
    persistence=$(cli INFO persistence) || again "the server does not respond"
    case $persistence in
      *rdb_bgsave_in_progress:0*rdb_last_bgsave_status:ok*) rm "$snapshot_started" && return ;;
      *rdb_bgsave_in_progress:0*) rm "$snapshot_started" && give_up "it cannot save a snapshot" ;;
    esac
    sleep 0.1
  done
  again "it saves a snapshot"
}
# Keys still expire after the snapshot, so the times of the files do not show that it has all writes. Only the run that has counted the
# keys deletes this mark again.
mark_snapshot_complete() {
  if [ -e "$directory/$key_count" ]; then true >"$complete_mark" || true; fi
}
# The shutdown would write the same snapshot again, and double the pause. Redis 6 lacks this setting.
skip_snapshot_at_shutdown() {
  if [ -n "$config" ] && [ -n "$(setting save)" ] && [ "$(setting shutdown-on-sigterm)" = default ]; then
    (set_setting shutdown-on-sigterm 'nosave force') 3>&2 || true
  fi
}
restore_snapshot_at_shutdown() {
  if [ -n "$config" ] && [ "$(setting shutdown-on-sigterm)" = 'nosave force' ]; then set_setting shutdown-on-sigterm default; fi
}
