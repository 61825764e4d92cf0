# Fails if this primary has started with a recovery, which empties all unlogged tables. No repetition can bring their rows back, so the
# step fails only once, and `resume` gets past it.
if [ "$is_standby" = true ]; then ok; fi
start=$(sql -c 'SELECT extract(epoch FROM pg_postmaster_start_time()) WHERE pg_last_wal_replay_lsn() IS NOT NULL')
if [ -z "$start" ]; then ok; fi
for fork in "$dir"/base/*/*_init "$dir"/pg_tblspc/*/*/*/*_init ''; do
  if [ -e "$fork" ]; then break; fi
done
if [ -z "$fork" ]; then ok; fi

loss='the server has not shut down cleanly, so its unlogged tables are EMPTY now; fill them again from their source, or from a dump'
reported=$TMPDIR/kubectl-stateful.unlogged.$start
if [ -e "$reported" ]; then ok "warning: $loss"; fi
: >"$reported"
failed "$loss"
