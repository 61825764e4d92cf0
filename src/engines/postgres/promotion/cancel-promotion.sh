# Makes sure that a standby is not promoted later. pg_promote() cannot be cancelled: only a restart discards the request.
sessions=$(sql -c "SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity
  WHERE usename = current_user AND application_name = 'kubectl-stateful promote'")
if [ "$sessions" != 0 ]; then again "ending the session that promotes it"; fi
in_recovery=$(sql -c 'SELECT pg_is_in_recovery()')
if [ "$in_recovery" = f ]; then failed "it is already the primary"; fi
restore_archivers
reload
{ read -r _ && read -r _ && read -r started; } <"$dir/postmaster.pid"
if [ "$(cat "$TMPDIR/kubectl-stateful.promoting" 2>/dev/null)" = "$started" ]; then
  kill -INT "$(head -n 1 "$dir/postmaster.pid")"
  again "restarting to discard the promotion request"
fi
ok
