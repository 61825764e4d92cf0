# Returns the end of the WAL that this standby has.
position=$(sql -c 'SELECT greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn())')
ok "$position"
