# The end of a script in a helper pod: makes the data directory that of a standby.
# Uses $dir, $slot and $conninfo of `connect-helper.sh`.
escape() {
  rest=$1
  while [ -n "$rest" ]; do
    letter=${rest%"${rest#?}"} rest=${rest#?}
    case $letter in \\ | \') printf %s "$letter" ;; esac
    printf %s "$letter"
  done
}
chown_to_server() { chown "$(stat -c %u:%g "$dir/PG_VERSION")" "$1"; }
# A point-in-time recovery leaves its target behind. A standby would stop replaying there, or promote itself.
if [ -e "$dir/postgresql.conf" ]; then
  tr '[:upper:]=' '[:lower:] ' <"$dir/postgresql.conf" | while read -r name value _; do
    case $name:$value in
      *: | *:"''") ;;
      recovery_target:* | recovery_target_lsn:* | recovery_target_name:* | recovery_target_time:* | recovery_target_xid:*) exit 1 ;;
    esac
  done || failed "remove the recovery target from $dir/postgresql.conf: as a standby, it would stop replicating or promote itself"
fi
auto="$dir/postgresql.auto.conf"
{
  { cat "$auto" || true; } | while read -r line || [ -n "$line" ]; do
    case ${line%%[ =]*} in primary_conninfo | primary_slot_name | default_transaction_read_only | recovery_target*) ;; *) printf '%s\n' "$line" ;; esac
  done
  # A template with this variable sets it at every start, with the current password.
  if [ "${POSTGRESQL_REPLICATION_MODE-${POSTGRES_REPLICATION_MODE-}}" != slave ]; then printf "primary_conninfo = '%s'\n" "$(escape "$conninfo")"; fi
  printf "primary_slot_name = '%s'\n" "$slot"
} >"$auto.new"
chown_to_server "$auto.new"
chmod 600 "$auto.new"
mv "$auto.new" "$auto"
rm -f "$dir/recovery.signal"
: >"$dir/standby.signal"
chown_to_server "$dir/standby.signal"
rm -rf "$dir"/kubectl-stateful.*
# A plain `sync` also waits for the other disks of the node.
for place in "$dir" "$dir/pg_wal" "$dir"/pg_tblspc/*; do
  if [ -d "$place" ]; then sync -f "$place" || sync; fi
done
