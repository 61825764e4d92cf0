# Makes the next binary log of this MariaDB data begin after the GTIDs that it has replicated. If a replica asks for a GTID that
# the log does not know, the primary sends only what it has written with its current server_id, which some charts change at each start.
# https://mariadb.com/kb/en/gtid/#gtid_binlog_state
# Needs $datadir and $has_binlog of `hand-over.sh`.
carry_gtids() {
  source_file=$(replica_status '' _Log_File)
  case $source_file in '' | *[!A-Za-z0-9_.-]*) source_file= ;; esac
  replicated=$(sql "$stop_replica; SELECT REPLACE(@@GLOBAL.gtid_slave_pos, ',', ' ');")

  # A server reads this file at its start, and writes it at its shutdown. `take-over.sh` checks that it has.
  if [ -n "$source_file" ] && [ -n "$replicated" ]; then
    state_file=$datadir/${source_file%.*}.state
    # shellcheck disable=SC2086 # several words
    printf '%s\n' $replicated >>"$state_file"
    if [ "$(id -u)" = 0 ]; then chown "$(stat -c %u:%g "$datadir/mysql")" "$state_file"; fi
  fi

  own_index=$(sql 'SELECT @@log_bin_index;')
  source_index=$datadir/${source_file%.*}.index
  # shellcheck disable=SC3013 # dash, bash and BusyBox have it
  if [ -n "$source_file" ] && ! [ "$source_index" -ef "$own_index" ]; then retire_log "$source_index"; fi

  # So a server with a binary log must have them itself. It logs a harmless statement with each.
  if [ "$has_binlog" != 1 ]; then return; fi
  logs_updates=$(sql 'SELECT @@log_slave_updates;')
  if [ "$logs_updates" = 1 ]; then return; fi
  logged=$(sql 'SELECT @@GLOBAL.gtid_binlog_state;')
  for one in $replicated; do
    case ,$logged, in *",$one,"*) continue ;; esac
    origin=${one#*-}
    sql "SET SESSION gtid_domain_id = ${one%%-*}, server_id = ${origin%-*}, gtid_seq_no = ${one##*-}; FLUSH HOSTS;"
  done
  retire_log "$own_index"
}
# Hides the files in the index $1 from the next server, because they lack the replicated transactions. It would start an outdated
# replica in one of them, and skip the gap. Without them it refuses that replica. They stay on the volume, for a recovery.
retire_log() { if [ -e "$1" ]; then mv "$1" "$1.earlier"; fi; }
