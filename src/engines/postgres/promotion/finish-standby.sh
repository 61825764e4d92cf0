# The end of a script in a helper pod: makes the data directory that of a standby.
escape() { printf %s "$1" | sed -e 's/\\/\\\\/g' -e "s/'/''/g"; }
chown_to_server() { chown "$(stat -c %u:%g "$dir/PG_VERSION")" "$1"; }
# A point-in-time recovery leaves its target behind. A standby would stop replaying there, or promote itself.
if grep -qiE "^ *recovery_target(_lsn|_name|_time|_xid)?( +=?|=) *'?[^ '=]" "$dir/postgresql.conf"; then
  failed "remove the recovery target from $dir/postgresql.conf: as a standby, it would stop replicating or promote itself"
fi
auto="$dir/postgresql.auto.conf"
{
  grep -vE '^ *(primary_conninfo|primary_slot_name|default_transaction_read_only|recovery_target[a-z_]*) *=' "$auto" || true
  printf "primary_conninfo = '%s'\n" "$(escape "$conninfo")"
  printf "primary_slot_name = '%s'\n" "$4"
} >"$auto.new"
chown_to_server "$auto.new"
chmod 600 "$auto.new"
mv "$auto.new" "$auto"
rm -f "$dir/recovery.signal"
: >"$dir/standby.signal"
chown_to_server "$dir/standby.signal"
rm -rf "$dir"/kubectl-stateful.*
sync
ok "$method"
