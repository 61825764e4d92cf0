# Lets a master accept the writes that a run has stopped before a restart, or after a start with older data.
restore_snapshot_at_shutdown
rm -f "$complete_mark"
continue_writes
echo OK
