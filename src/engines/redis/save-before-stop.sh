# Stops the writes of a master, saves a snapshot, and confirms that it has all writes. The writes stay stopped until the server ends.
# If the snapshot is only `optional`, a failure is a warning. With `sentinels`, these monitor the server.
need=$1 watchers=$2

give_up() {
  rm -f "$state.spare-repeated"
  if [ "$need" = optional ]; then
    echo failed >"$state.saved"
    ok "warning: a start with another appendonly may not have found the last writes: $1"
  fi
  # Clients need not wait for the undo.
  [ -e "$state.outdated" ] || continue_writes
  failed "$1"
}

find_data_files
echo running >"$state.saved"
# A pause also stops the scripts of Redis 6, but a sentinel would take it for a failure of the server.
if [ "$watchers" = sentinels ]; then stop_writes refuse; else stop_writes pause; fi
save_snapshot
case $persistence in *rdb_changes_since_last_save:[1-9]*)
  # The snapshot may come from an earlier attempt, after which somebody has let the writes continue.
  [ ! -e "$state.spare-repeated" ] || give_up "scripts or modules still change its data: stop their clients first"
  : >"$state.spare-repeated"
  again "its data has changed during the snapshot" ;;
esac
rm -f "$state.spare-repeated"
mark_snapshot_complete
# In a failover, a sentinel would write that setting to the configuration file.
[ "$watchers" = sentinels ] || skip_snapshot_at_shutdown
echo 'done' >"$state.saved"
ok
