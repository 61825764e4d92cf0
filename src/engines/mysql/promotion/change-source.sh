# Changes the source of a replica, which keeps its replication credentials and its delay.
source_host=$1 source_port=$2

keep_replica_read_only
reset_read_only_default
change="$change_source ${option_prefix}_HOST = '$source_host', $port = $source_port"
if [ "$family" = mysql ] && is_delayed; then
  sql "$stop_replica IO_THREAD; $change; $start_replica;"
else
  sql "$stop_replica; $change, $gtid; $start_replica;"
fi
finish_attaching
