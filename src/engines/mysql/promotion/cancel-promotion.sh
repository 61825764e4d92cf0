# Restarts replication on a candidate that was not promoted.
kill_earlier_scripts
pending=$(sql "SELECT count(*) FROM information_schema.processlist
  WHERE USER = SUBSTRING_INDEX(USER(), '@', 1) AND INFO LIKE 'SET %read_only = OFF'")
if [ "$pending" != 0 ]; then again "the statement that makes it writable is still running"; fi
is_read_only=$(sql 'SELECT @@GLOBAL.read_only;')
case $is_read_only in 0 | OFF) failed "the server is already writable" ;; esac
sql "$start_replica;"
ok
