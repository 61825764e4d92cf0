# Promotes this replica and saves its role.
case $(replication) in
  *role:master*) ;;
  *) order REPLICAOF NO ONE ;;
esac
keep
ok
