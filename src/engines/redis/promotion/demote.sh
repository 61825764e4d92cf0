# Makes the failed master at $failed_host:$failed_port a replica of this server, known as
# $master_host:$master_port, as soon as it responds.
failed_host=$1 failed_port=$2 master_host=$3 master_port=$4

info=$(replication_info -h "$failed_host" -p "$failed_port")
case $info in
  *"master_host:$master_host"*) ok ;;
  *role:*) ;;
  *) exit_on_error 1 "${info:-$failed_host does not respond yet}" ;;
esac
expect_ok -h "$failed_host" -p "$failed_port" REPLICAOF "$master_host" "$master_port"
ok
