# Returns the IDs of the newest files of the binary log, as far back as that is known to have every transaction.
datadir=$(sql 'SELECT @@datadir;')
basename=$(sql 'SELECT @@log_bin_basename;')
logs=$(sql 'SHOW BINARY LOGS;')

# Files from before the last exchange of volumes lack what this data has replicated without logging it. `start-position.sh` names the next one.
first=$(cat "$datadir/.kubectl-stateful-start" 2>/dev/null) || first=
names=$(printf '%s\n' "$logs" | tail -n 300 | while read -r name _; do printf '%s\n' "$name"; done)
ids=
for name in $names; do
  if [ "$name" = "$first" ]; then ids=; fi
  if read_event "${basename%/*}/$name" 4; then ids="$ids $file_id"; fi
done
ok "logs$ids"
