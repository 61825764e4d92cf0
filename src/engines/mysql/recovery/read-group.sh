# Runs in a helper pod: starts the server without a network, and reports the transactions that it has executed, and those in its relay log.
find_data_directory "$@"
if [ -z "$dir" ]; then report empty; fi
# The names of both logs are options of the template. Without its binary log, the recovery would roll back committed transactions.
binlog='' relay_log=relay
for index in "$dir"/*.index; do
  case $index in
    *-group_replication_applier.index) relay_log=${index%-group_replication_applier.index} ;;
    *relay* | *-group_replication_recovery.index | *'/*.index') ;;
    *) binlog=${index%.index} ;;
  esac
done
if [ -z "$binlog" ]; then failed "its binary log is not in $dir"; fi
socket=$TMPDIR/socket log=$TMPDIR/mysqld.log
# shellcheck disable=SC2086 # none or one word
mysqld $as_owner --datadir="$dir" --log-error="$log" --pid-file="$TMPDIR/pid" --socket="$socket" --tmpdir="$TMPDIR" --skip-networking \
  --skip-grant-tables --server-id=1 --log-bin="$binlog" --relay-log="$relay_log" --gtid-mode=ON --enforce-gtid-consistency=ON --skip-slave-start \
  --loose-mysqlx=OFF --loose-group-replication-start-on-boot=OFF --loose-persisted-globals-load=OFF --loose-binlog-expire-logs-seconds=0 &
server=$! polls=3600
query="SELECT CONCAT_WS(',', @@gtid_executed, (SELECT RECEIVED_TRANSACTION_SET FROM performance_schema.replication_connection_status
  WHERE CHANNEL_NAME = 'group_replication_applier'))"
until gtids=$(mysql --no-defaults --batch --raw --skip-column-names -S "$socket" -e "$query" 2>/dev/null); do
  kill -0 "$server" || failed "the server has not started: $(tail -n 3 "$log")"
  polls=$((polls - 1))
  if [ "$polls" = 0 ]; then failed "the server has not started within an hour"; fi
  sleep 1
done
kill "$server"
wait "$server" || failed "the server has not shut down cleanly"
report "$gtids"
