# Promotes this replica and saves its role.
case $(replication_info) in
  *role:master*) ;;
  *) expect_ok REPLICAOF NO ONE ;;
esac
save_role
ok
