# Makes the failed master at $2:$3 a replica of this server, known as $4:$5, as soon as it responds.
info=$(replication_info -h "$2" -p "$3")
case $info in
  *"master_host:$4"*) ok ;;
  *role:*) ;;
  *) exit_on_error 1 "${info:-$2 does not respond yet}" ;;
esac
expect_ok -h "$2" -p "$3" REPLICAOF "$4" "$5"
# Its configuration file is not on a PVC, so the passwords in it end with the pod.
send_rewrite -h "$2" -p "$3"
ok
