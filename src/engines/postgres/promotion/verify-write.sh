# Tests a write through host $1 and port $2: a logical message, which is committed like any write but leaves no data.
host="-h $1"
export PGPORT="$2"
attempt connect -c "SELECT pg_logical_emit_message(true, 'kubectl-stateful', 'a write')"
ok
