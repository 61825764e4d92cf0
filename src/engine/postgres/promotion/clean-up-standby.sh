# Removes the temporary settings of a switchover from a standby, and drops the slots in the arguments.
restore_setting default_transaction_read_only
restore_setting log_min_messages
restore_setting synchronous_standby_names
discard_saved_setting primary_conninfo
discard_saved_setting primary_slot_name
reload
for slot in "$@"; do
  sql -c "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = '$slot' AND NOT active"
  # A standby that has just changed its upstream may still be connected.
  remaining=$(sql -c "SELECT 1 FROM pg_replication_slots WHERE slot_name = '$slot'")
  if [ -n "$remaining" ]; then again "slot $slot is still active"; fi
done
ok
