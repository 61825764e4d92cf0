# Runs `copy_primary` of `mysql.sh` or `mariadb.sh`, unless an earlier attempt has completed the copy.
if [ ! -e "$cloned" ]; then
  binlog_state=
  wait_for_primary
  prepare_directories
  copy_primary
  # Without them, a start script would take the copy for a new database.
  for marker in $markers; do
    if [ ! -e "$dir/$marker" ]; then : >"$dir/$marker"; fi
  done
  give_to_server
  printf '%s\n' "$binlog_state" >"$work/state"
  # A plain `sync` also waits for the other disks of the node.
  sync -f "$dir" || sync
  mv "$work/state" "$cloned"
fi
rm -rf "$work"

in_memory=$(tables_with_engine "= 'MEMORY'")
if [ -n "$in_memory" ]; then printf %s "tables with ENGINE=MEMORY start empty: $in_memory" >/dev/termination-log; fi
