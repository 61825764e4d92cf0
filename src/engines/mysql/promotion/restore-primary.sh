# Undoes `save-credentials.sh`, and as much of `demote-on-request.sh` as has run.
kill_earlier_scripts
pending=$(sql "SELECT count(*) FROM information_schema.processlist
  WHERE USER = SUBSTRING_INDEX(USER(), '@', 1) AND INFO LIKE 'SET %read_only = ON'")
if [ "$pending" != 0 ]; then again "the statement that makes it read-only is still running"; fi
is_read_only=$(sql "$stop_replica; $reset_replica; SELECT @@GLOBAL.read_only;")
if [ "$is_read_only" = 0 ]; then reset_read_only_default; else make_writable; fi
file=$(credentials_file)
rm -f "$file"
ok
