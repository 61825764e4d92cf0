# Makes a standby stream from another primary. $1 host, $2 port, $3 slot name on the new primary, or empty.
current=$(sql -c 'SHOW primary_conninfo')
conninfo=$(rewrite_conninfo "$current" "host='$1' hostaddr='' port='$2'")
if [ -z "$conninfo" ]; then failed "primary_conninfo cannot be changed: it is a URI, or too long"; fi
# The server would log the new value with its password. A password file is no alternative: fsGroup makes it readable for the group, and
# libpq then ignores it.
save_setting log_min_messages
set_settings log_min_messages fatal primary_conninfo "$conninfo" primary_slot_name "$3"
reload
restore_setting log_min_messages
reload
ok
