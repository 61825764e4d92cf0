# Pauses writes on this master until sentinels have promoted the replica at $2:$3, then replicates from it immediately: otherwise both
# would accept writes for some seconds. Reports ready when the replica has caught up: the sentinels must not start before. Further
# arguments are host and port of the other replicas that they may choose. Disconnects clients at the end.
case $(replication_info) in
  *role:master*) ;;
  *"master_host:$2"*) ok ;;
  *) failed "this server is not a master" ;;
esac
candidate=$2
shift
unpause_and_fail() {
  cli CLIENT UNPAUSE
  failed "$1"
}
expect_ok CLIENT PAUSE 45000 WRITE
deadline=$(($(date +%s) + 20))
while :; do
  info=$(replication_info)
  master_offset=$(printf '%s\n' "$info" | sed -n 's/^master_repl_offset://p')
  replica_offset=$(printf '%s\n' "$info" | sed -n "s/^slave[0-9]*:ip=$1,port=$2,.*offset=\([0-9]*\).*/\1/p")
  if [ -n "$master_offset" ] && [ "$master_offset" = "$replica_offset" ]; then break; fi
  if [ "$(date +%s)" -ge "$deadline" ]; then unpause_and_fail "$candidate did not catch up: offset ${replica_offset:-unknown} of ${master_offset:-unknown}"; fi
  sleep 0.05
done
ready
deadline=$(($(date +%s) + 20))
while [ "$(date +%s)" -lt "$deadline" ]; do
  if [ "$(cli -h "$1" -p "$2" ROLE | head -n 1)" = master ]; then
    # Writes stay paused if this is refused: two masters must not accept them.
    expect_ok REPLICAOF "$1" "$2"
    cli CLIENT UNPAUSE
    cli CLIENT KILL TYPE normal SKIPME yes
    if [ "$1" != "$candidate" ]; then failed "the sentinels promoted $1, not $candidate"; fi
    ok
  fi
  # The next replica.
  set -- "$@" "$1" "$2"
  shift 2
  sleep 0.02
done
unpause_and_fail "the sentinels promoted no replica within 20 s"
