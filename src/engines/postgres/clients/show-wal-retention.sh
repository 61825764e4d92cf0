# Prints the slots and the state of the archiver.
sql -P tuples_only=off -P format=aligned -x -c 'TABLE pg_catalog.pg_replication_slots' -c 'TABLE pg_catalog.pg_stat_archiver'
