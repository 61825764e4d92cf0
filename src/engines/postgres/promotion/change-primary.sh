# Makes a standby stream from another primary. $slot is its slot there, or empty.
primary_host=$1 primary_port=$2 slot=$3

current=$(sql -c 'SHOW primary_conninfo')
conninfo=$(rewrite_conninfo "$current" "host='$primary_host' hostaddr='' port='$primary_port'")
if [ -z "$conninfo" ]; then failed "primary_conninfo cannot be changed: it is a URI, or too long"; fi
# The server would log the new value with its password. A password file is no alternative: fsGroup makes it readable for the group, and
# libpq then ignores it.
save_setting log_min_messages
set_settings log_min_messages fatal primary_conninfo "$conninfo" primary_slot_name "$slot"
reload
restore_setting log_min_messages
reload
# While replay waits for its delay, the WAL receiver would stay with the old server, and keep its slot there active.
receiver=$(sql -c "SELECT pid FROM pg_stat_wal_receiver
  WHERE sender_host <> '$primary_host' AND current_setting('recovery_min_apply_delay') <> '0'")
if [ -n "$receiver" ]; then kill -TERM "$receiver" || true; fi
ok
