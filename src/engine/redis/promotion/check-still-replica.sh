# Succeeds if this server is still a replica, and fails if it was promoted.
case $(replication_info) in
  *role:slave*) ok ;;
  *role:master*) failed "this server is already a master" ;;
esac
again "its role is unknown"
