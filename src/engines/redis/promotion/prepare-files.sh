# Sets appendonly to $2, and waits until the append-only file is complete.
rm -f "$TMPDIR/kubectl-stateful.saving"
case $(cli INFO persistence) in
  *aof_enabled:1*) [ "$2" = yes ] || expect_ok CONFIG SET appendonly no ;;
  *) [ "$2" = no ] || expect_ok CONFIG SET appendonly yes ;;
esac
case $2$(cli INFO persistence) in
  yes*aof_rewrite_in_progress:1* | yes*aof_rewrite_scheduled:1*) again "it writes its append-only file" ;;
  yes*aof_last_bgrewrite_status:err*) failed "it cannot write its append-only file" ;;
esac
ok
