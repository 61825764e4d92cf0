# Cleans up an old primary that is now a standby: removes its temporary read-only setting, and drops the slots in the arguments.
restore_setting default_transaction_read_only
discard_saved_setting primary_conninfo
discard_saved_setting primary_slot_name
reload
for slot in "$@"; do
  sql -c "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = '$slot' AND NOT active"
done
ok
