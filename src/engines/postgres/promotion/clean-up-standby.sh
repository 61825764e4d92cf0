# Removes the temporary settings of a switchover from a standby, and drops the slots in the arguments.
obsolete_slots=$*

restore_setting default_transaction_read_only
restore_setting log_min_messages
restore_setting synchronous_standby_names
discard_saved_setting primary_conninfo
discard_saved_setting primary_slot_name
# A standby that has just changed its upstream may still be connected.
obsolete="FROM pg_replication_slots WHERE slot_name = ANY (string_to_array('$obsolete_slots', ' '))"
remaining=$(sql -o /dev/null -c 'SELECT pg_reload_conf()' -c "SELECT pg_drop_replication_slot(slot_name) $obsolete AND NOT active" \
  -c '\o' -c "SELECT slot_name $obsolete LIMIT 1")
if [ -n "$remaining" ]; then again "slot $remaining is still active"; fi
ok
