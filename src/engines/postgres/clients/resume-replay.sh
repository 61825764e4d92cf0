# Lets a standby replay WAL again.
sql -o /dev/null -c 'SELECT pg_catalog.pg_wal_replay_resume()'
echo "replay continues"
