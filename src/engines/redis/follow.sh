# Makes a member that has just started a replica of $master_host:$master_port. Stdin has the output of `role.sh` from that master.
# It runs in the member itself, which may have no DNS name.
master_host=$1 master_port=$2

receive
if [ "$received" != master ]; then failed "$master_host is not a master"; fi
case $(replication_info) in
  *"master_host:$master_host"*) ok ;;
  *role:*) ;;
  *) again "it does not respond yet" ;;
esac
expect_ok REPLICAOF "$master_host" "$master_port"
ok
