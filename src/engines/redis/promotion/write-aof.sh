# Writes an append-only file once, after `prepare-files.sh`, and waits for it. This works with appendonly off.
started=$TMPDIR/kubectl-stateful.rewriting
if [ ! -e "$started" ]; then
  reply=$(cli BGREWRITEAOF)
  case $reply in
    *started* | *scheduled*) : >"$started" ;;
    *'in progress'*) again "$reply" ;;
    *) failed "BGREWRITEAOF: $reply" ;;
  esac
fi
for _ in 1 2 3 4 5 6 7 8 9 10; do
  case $(cli INFO persistence) in
    *aof_rewrite_in_progress:1* | *aof_rewrite_scheduled:1*) ;;
    *aof_last_bgrewrite_status:ok*) ok ;;
    *aof_last_bgrewrite_status:err*) rm "$started" && failed "it cannot write its append-only file" ;;
  esac
  sleep 0.1
done
again "it writes its append-only file"
