# Changes the source of a replica, which keeps its replication credentials. $1 host, $2 port.
reset_read_only_default
sql "$stop_replica; $change_source ${option_prefix}_HOST = '$1', $port = $2, $gtid; $start_replica;"
ok
