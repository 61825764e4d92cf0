# Makes this replica follow $2:$3.
case $(replication_info) in
  *role:slave*) ;;
  *role:master*) failed "this server is a master: a resync would discard the writes that it has accepted" ;;
  *) again "its role is unknown" ;;
esac
expect_ok REPLICAOF "$2" "$3"
rewrite_config
ok
