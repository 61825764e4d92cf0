# Makes a server the primary again that was configured as a standby.
for name in primary_conninfo primary_slot_name default_transaction_read_only; do back "$name"; done
rm -f "$dir/standby.signal"
if [ "$standby" = true ]; then
  kill -INT "$(head -n 1 "$dir/postmaster.pid")"
  again "restarting as the primary"
fi
reload
ok
