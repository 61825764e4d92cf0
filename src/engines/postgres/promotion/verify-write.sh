# Tests a write through a Service: a logical message, which is committed like any write but leaves
# no data.
service_host=$1 service_port=$2

host=$service_host
# A pooler refuses options, and may send a SELECT to a standby.
export PGPORT="$service_port" PGOPTIONS=
attempt connect -c "/*NO LOAD BALANCE*/ SELECT pg_catalog.pg_logical_emit_message(true, 'kubectl-stateful', 'a write')"
ok
