# Drops the slots of outside consumers on a former primary. A slot stays if its consumer reads from
# this standby now, or if PostgreSQL synchronizes it. With $mode "synchronize", this standby keeps
# copies of the failover slots from now on, as the candidate did.
mode=$1
shift

sql -o /dev/null -c "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots AS slot
  WHERE slot_name = ANY (string_to_array('$*', ' ')) AND pg_is_in_recovery() AND NOT active
  AND (to_jsonb(slot) ->> 'synced')::boolean IS NOT TRUE"
if [ "$mode" = synchronize ]; then
  sql <<'END'
SELECT format('ALTER SYSTEM SET %I = on', name) FROM pg_settings
WHERE name IN ('sync_replication_slots', 'hot_standby_feedback') AND setting = 'off' \gexec
END
  reload
fi
ok
