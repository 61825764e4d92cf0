# Starts the scheduler, and enables the events in the arguments if they are disabled as on a replica. Each is SCHEMA.NAME, or its ID.
listed=$(printf "'%s'," "$@")
listed=${listed%,}
is_listed="(CAST(CONCAT(EVENT_SCHEMA, '.', EVENT_NAME) AS BINARY) IN ($listed) OR $event_id IN ($listed))"

alter_events sql ENABLE "STATUS LIKE '%SIDE_DISABLED' AND $is_listed"
scheduler=$(sql 'SELECT @@event_scheduler;')
[ "$scheduler" != DISABLED ] || failed "no event runs: the server was started with event_scheduler = DISABLED"
sql 'SET GLOBAL event_scheduler = ON;'
enabled=$(sql "SELECT COUNT(*) FROM information_schema.events WHERE STATUS = 'ENABLED' AND $is_listed;")
[ "$enabled" -ge $# ] || failed "only $enabled of these $# events exist and are enabled"
echo "enabled events: $enabled"
