# Sets the given entries on a new copy of the primary. The copy is usable without them.
take_names "$@"
receive_records
set_records set_both "$received"
if [ -n "$rejected" ]; then ok "warning: not configured like the primary:$rejected"; fi
if [ -n "$delayed" ]; then ok "warning: not in effect until its next restart:$delayed"; fi
ok
