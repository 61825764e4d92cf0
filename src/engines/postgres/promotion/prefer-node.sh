# Makes repmgrd elect the node $node, or without it restores the priorities. Each repmgrd may still
# use the old priority of its own node, so that of the candidate is raised, and the others are
# lowered. The old values remain readable in the new ones.
node=${1-}

statement='UPDATE repmgr.nodes SET priority = CASE WHEN priority < 0 THEN -priority WHEN priority > 1000000 THEN priority - 1000000 ELSE priority END;'
if [ -n "$node" ]; then
  known=$(sql -d "${REPMGR_DATABASE:-repmgr}" -c "SELECT count(*) FROM repmgr.nodes WHERE node_name = '$node' AND active AND priority <> 0")
  if [ "$known" != 1 ]; then failed "repmgr has no active node $node that it may promote"; fi
  statement="$statement UPDATE repmgr.nodes SET priority = CASE WHEN node_name = '$node' THEN priority + 1000000 ELSE -priority END WHERE type = 'standby';"
fi
if [ "$is_standby" = true ]; then failed "it is not the primary"; fi
sql -d "${REPMGR_DATABASE:-repmgr}" -c "$statement"
ok
