# Saves a snapshot of a replica whose master refuses writes. If it is only `optional`, a failure is a warning.
need=$1

give_up() {
  [ "$need" = optional ] || failed "$1"
  ok "warning: a start with another appendonly may not have found the last writes: $1"
}

find_data_files
save_snapshot
mark_snapshot_complete
skip_snapshot_at_shutdown
ok
