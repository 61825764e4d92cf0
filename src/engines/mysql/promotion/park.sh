# With "park", makes this replica ask for a file that no source has: its position is not valid in
# the binary log of other data. The real name is part of that one, and "resume" restores it.
action=$1

prefix=kubectl-stateful.
stop_at_position
case $file in '' | *[!A-Za-z0-9_.-]*) failed "its position is unknown" ;; esac
case $action:$file in
  park:"$prefix"*) ;;
  park:*) set_position "$prefix$file" "$offset" ;;
  *:"$prefix"*) set_position "${file#"$prefix"}" "$offset" ;;
esac
if [ "$action" = resume ]; then sql "$start_replica;"; fi
ok
