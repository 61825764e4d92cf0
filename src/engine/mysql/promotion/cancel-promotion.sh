# Restarts replication on a candidate that was not promoted.
if [ "$(run 'SELECT @@GLOBAL.read_only;')" = 0 ]; then failed "the server is writable already"; fi
run "$start;"
ok
