# Makes repmgrd elect the node $1, or without it restores the priorities. Each repmgrd may still use the old priority of its own node, so
# that of the candidate is raised, and the others are lowered. The old values remain readable in the new ones.
statement='UPDATE repmgr.nodes SET priority = CASE WHEN priority < 0 THEN -priority WHEN priority > 1000000 THEN priority - 1000000 ELSE priority END;'
if [ -n "${1-}" ]; then
  known=$(sql -d "${REPMGR_DATABASE:-repmgr}" -c "SELECT count(*) FROM repmgr.nodes WHERE node_name = '$1' AND active AND priority <> 0")
  if [ "$known" != 1 ]; then failed "repmgr has no active node $1 that it may promote"; fi
  statement="$statement UPDATE repmgr.nodes SET priority = CASE WHEN node_name = '$1' THEN priority + 1000000 ELSE -priority END WHERE type = 'standby';"
fi
if [ "$is_standby" = true ]; then failed "it is not the primary"; fi
sql -d "${REPMGR_DATABASE:-repmgr}" -c "$statement"
ok
