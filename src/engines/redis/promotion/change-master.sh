# Makes this replica follow $master_host:$master_port.
master_host=$1 master_port=$2

case $(replication_info) in
  *role:slave*) ;;
  *role:master*) failed "this server is a master: a resync would discard the writes that it has accepted" ;;
  *) again "its role is unknown" ;;
esac
expect_ok REPLICAOF "$master_host" "$master_port"
save_role
ok
