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
# A replica that hangs must not hide the promotion of another one.
with_timeout=${with_timeout:+timeout 2}
# Ends the script if one of the replicas in the arguments is a master.
follow_new_master() {
  while [ "$#" -gt 0 ]; do
    if [ "$(cli -h "$1" -p "$2" ROLE | head -n 1)" = master ]; then
      # Writes stay paused if this is refused: two masters must not accept them.
      expect_ok REPLICAOF "$1" "$2"
      cli CLIENT UNPAUSE
      cli CLIENT KILL TYPE normal SKIPME yes
      if [ "$1" != "$candidate" ]; then failed "the sentinels promoted $1, not $candidate"; fi
      ok
    fi
    shift 2
  done
}
# Ends the pause, and fails with the reason $1; the replicas follow. During a long pause, sentinels consider this master down and start a
# failover themselves. It would discard later writes, and only a reset ends it.
cancel() {
  reason=$1
  shift
  expect_ok CLIENT PAUSE 45000 WRITE
  sentinel_port=$(first_number "${REDIS_SENTINEL_PORT_NUMBER-}" "${VALKEY_SENTINEL_PORT_NUMBER-}" 26379)
  for host in 127.0.0.1 $(printf '%s %s\n' "$@" | cut -d ' ' -f 1); do
    if [ "$(cli -h "$host" -p "$sentinel_port" SENTINEL RESET '*')" != 1 ]; then
      reason="$reason; the sentinel at $host was not reset, and may STILL PROMOTE a replica"
    fi
  done
  follow_new_master "$@"
  cli CLIENT UNPAUSE
  failed "$reason"
}
expect_ok CLIENT PAUSE 45000 WRITE
deadline=$(($(date +%s) + 20))
while :; do
  info=$(replication_info)
  master_offset=$(printf '%s\n' "$info" | sed -n 's/^master_repl_offset://p')
  replica_offset=$(printf '%s\n' "$info" | sed -n "s/^slave[0-9]*:ip=$1,port=$2,.*offset=\([0-9]*\).*/\1/p")
  if [ -n "$master_offset" ] && [ "$master_offset" = "$replica_offset" ]; then break; fi
  if [ "$(date +%s)" -ge "$deadline" ]; then cancel "$candidate did not catch up: offset ${replica_offset:-unknown} of ${master_offset:-unknown}" "$@"; fi
  sleep 0.05
done
ready
deadline=$(($(date +%s) + 20))
while [ "$(date +%s)" -lt "$deadline" ]; do
  follow_new_master "$@"
  sleep 0.02
done
cancel "the sentinels promoted no replica within 20 s" "$@"
