# Saves a snapshot that has begun after `prepare-files.sh`, and waits for it.
started=$TMPDIR/kubectl-stateful.saving
if [ ! -e "$started" ]; then
  reply=$(cli BGSAVE)
  case $reply in
    *started*) : >"$started" ;;
    *'in progress'* | *'child process'*) again "$reply" ;;
    *) failed "BGSAVE: $reply" ;;
  esac
fi
for _ in 1 2 3 4 5 6 7 8 9 10; do
  case $(cli INFO persistence) in
    *rdb_bgsave_in_progress:0*rdb_last_bgsave_status:ok*) ok ;;
    *rdb_bgsave_in_progress:0*) rm "$started" && failed "it cannot save a snapshot" ;;
  esac
  sleep 0.1
done
again "it saves a snapshot"
