# Follows `start-position.sh`: makes the server writable, unless its pod has started it so.
is_read_only=$(sql 'SELECT @@GLOBAL.read_only;')
case $is_read_only in 0 | OFF) ;; *) make_writable ;; esac
if [ "$family" != mariadb ]; then ok; fi

# `carry-gtids.sh` has no effect if the log is outside the data directory, or is recovered after a crash. That matters only if the
# server_id is no longer that of the replicated GTIDs.
state=$(sql "SELECT @@GLOBAL.server_id, CONCAT(',', @@GLOBAL.gtid_binlog_state), REPLACE(@@GLOBAL.gtid_slave_pos, ',', ' ');")
# shellcheck disable=SC2086 # its columns
set -- $state
server_id=$1 logged=$2
shift 2
# Whether the log has reached the GTID $1. Its state has the last sequence number for each domain and server_id.
is_logged() {
  case $logged in *",${1%-*}-"*) ;; *) return 1 ;; esac
  sequence=${logged#*",${1%-*}-"}
  [ "${sequence%%,*}" -ge "${1##*-}" ]
}
for replicated; do
  case $replicated in *-"$server_id"-*) continue ;; esac
  if is_logged "$replicated"; then continue; fi
  ok "warning: the new binary log lacks GTID $replicated, and server_id has changed: if the primary restarts before a replica has followed it, that replica misses writes and needs a rebuild"
done
ok
