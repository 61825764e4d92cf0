# Sets appendonly to $appendonly, and waits until the append-only file is complete.
appendonly=$1

rm -f "$TMPDIR/kubectl-stateful.saving" "$TMPDIR/kubectl-stateful.rewriting"
case $(cli INFO persistence) in
  *aof_enabled:1*) [ "$appendonly" = yes ] || set_setting appendonly no ;;
  *) [ "$appendonly" = no ] || set_setting appendonly yes ;;
esac
case $appendonly$(cli INFO persistence) in
  yes*aof_rewrite_in_progress:1* | yes*aof_rewrite_scheduled:1*) again "it writes its append-only file" ;;
  yes*aof_last_bgrewrite_status:err*) failed "it cannot write its append-only file" ;;
esac
ok
