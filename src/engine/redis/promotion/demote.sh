# Makes the failed master at $2:$3 a replica of this server, known as $4:$5, as soon as it responds.
info=$(replication -h "$2" -p "$3")
case $info in
  *"master_host:$4"*) ok ;;
  *role:*) ;;
  *) refused 1 "${info:-$2 does not respond yet}" ;;
esac
order -h "$2" -p "$3" REPLICAOF "$4" "$5"
keep -h "$2" -p "$3"
ok
