# Tests a write through host $1 and port $2: a logical message, which is committed like any write but leaves no data.
host="-h $1"
# A pooler refuses options, and may send a SELECT to a standby.
export PGPORT="$2" PGOPTIONS=
attempt connect -c "/*NO LOAD BALANCE*/ SELECT pg_catalog.pg_logical_emit_message(true, 'kubectl-stateful', 'a write')"
ok
