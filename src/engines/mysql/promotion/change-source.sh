# Changes the source of a replica, which keeps its replication credentials.
source_host=$1 source_port=$2

reset_read_only_default
sql "$stop_replica; $change_source ${option_prefix}_HOST = '$source_host', $port = $source_port, $gtid; $start_replica;"
ok
