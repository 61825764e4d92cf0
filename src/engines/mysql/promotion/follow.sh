# Makes a replica connect again. If `park.sh` has stopped it, it continues with the file on the standard input.
receive
require_received 'A-Za-z0-9_.-'
file=$(replica_status Relay_ _Log_File)
sql "$stop_replica;"
case $file in
  kubectl-stateful.*) sql "$change_source ${option_prefix}_LOG_FILE = '$received', ${option_prefix}_LOG_POS = 4;" ;;
esac
sql "$start_replica;"
ok
