# Changes the source of a replica, which keeps its replication credentials. $1 host, $2 port.
run "$stop; $change = '$1', $port = $2, $gtid; $start;"
ok
