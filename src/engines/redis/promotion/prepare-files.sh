# Sets appendonly to $appendonly, and waits until the append-only file is complete.
appendonly=$1

rm -f "$TMPDIR/kubectl-stateful.saving"
case $(cli INFO persistence) in
  *aof_enabled:1*) [ "$appendonly" = yes ] || expect_ok CONFIG SET appendonly no ;;
  *) [ "$appendonly" = no ] || expect_ok CONFIG SET appendonly yes ;;
esac
case $appendonly$(cli INFO persistence) in
  yes*aof_rewrite_in_progress:1* | yes*aof_rewrite_scheduled:1*) again "it writes its append-only file" ;;
  yes*aof_last_bgrewrite_status:err*) failed "it cannot write its append-only file" ;;
esac
ok
