# Promotes a standby with $promote_sql, after $wait_sql has succeeded.
wait_sql=$1 promote_sql=$2

# The old primary of an unfinished switchover is read-only by default.
if [ -e "$dir/kubectl-stateful.default_transaction_read_only" ]; then
  restore_setting default_transaction_read_only
  reload
fi
# cancel-promotion.sh finds the session by its name, and the request by a file with the server's start time.
export PGAPPNAME='kubectl-stateful promote'
MARKER=$TMPDIR/kubectl-stateful.promoting
{ read -r _ && read -r _ && read -r started; } <"$dir/postmaster.pid"
# psql writes the file without starting a process, but does not report a full file system.
echo "$started" >"$MARKER.test" || failed
rm "$MARKER.test"
printf '%s\n' "$wait_sql" '\o :marker' '\qecho :started' '\o' "$promote_sql" | sql -v "marker=$MARKER" -v "started=$started"
discard_saved_setting synchronous_standby_names
ok
