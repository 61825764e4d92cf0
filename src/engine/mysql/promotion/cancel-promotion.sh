# Restarts replication on a candidate that was not promoted.
is_read_only=$(sql 'SELECT @@GLOBAL.read_only;')
if [ "$is_read_only" = 0 ]; then failed "the server is already writable"; fi
sql "$start_replica;"
ok
