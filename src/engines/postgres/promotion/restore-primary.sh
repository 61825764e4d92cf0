# Reverts the standby configuration, so that the server is the primary again.
for name in primary_conninfo primary_slot_name default_transaction_read_only; do restore_setting "$name"; done
rm -f "$dir/standby.signal"
if [ "$is_standby" = true ]; then
  kill -INT "$(head -n 1 "$dir/postmaster.pid")"
  again "restarting as the primary"
fi
reload
ok
