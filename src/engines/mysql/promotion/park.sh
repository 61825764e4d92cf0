# With "park", makes this replica ask for a file that no source has: its position is not valid in
# the binary log of other data. The real name is part of that one, and "resume" restores it.
action=$1

prefix=kubectl-stateful.
sql "$stop_replica;"
file=$(replica_status Relay_ _Log_File)
offset=$(replica_status Exec_ _Log_Pos)
case $file in '' | *[!A-Za-z0-9_.-]*) failed "its position is unknown" ;; esac
case $action:$file in
  park:"$prefix"*) ;;
  park:*) sql "$change_source ${option_prefix}_LOG_FILE = '$prefix$file', ${option_prefix}_LOG_POS = $offset;" ;;
  *:"$prefix"*) sql "$change_source ${option_prefix}_LOG_FILE = '${file#"$prefix"}', ${option_prefix}_LOG_POS = $offset; $start_replica;" ;;
  *) sql "$start_replica;" ;;
esac
ok
