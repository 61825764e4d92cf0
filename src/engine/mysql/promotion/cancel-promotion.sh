# Restarts replication on a candidate that was not promoted.
if [ "$(sql 'SELECT @@GLOBAL.read_only;')" = 0 ]; then failed "the server is writable already"; fi
sql "$start_replica;"
ok
