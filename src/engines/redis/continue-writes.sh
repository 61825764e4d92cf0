# Reverts `save-before-stop.sh`. A server that has started with older data keeps refusing writes.
restore_snapshot_at_shutdown
rm -f "$state.spare-repeated" "$state.saved" "$snapshot_started" "$complete_mark"
[ -e "$state.outdated" ] || continue_writes
ok
