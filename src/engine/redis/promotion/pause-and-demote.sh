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
      if [ "$1" = "$candidate" ]; then ok; fi
      promoted_at=$(replication_info -h "$1" -p "$2" | sed -n 's/^second_repl_offset://p')
      if [ "${promoted_at:-0}" -le "$master_offset" ]; then
        failed "the sentinels promoted $1 at offset ${promoted_at:-unknown} of $master_offset: later WRITES ARE LOST"
      fi
      failed "the sentinels promoted $1, not $candidate"
    fi
    shift 2
  done
}
# Pauses writes, and waits half a second for the replica $1:$2 to catch up. After a longer pause, the sentinels could promote it before.
pause_until_caught_up() {
  expect_ok CLIENT PAUSE 45000 WRITE
  for _ in 1 2 3 4 5 6 7 8 9 10; do
    info=$(replication_info)
    master_offset=$(printf '%s\n' "$info" | sed -n 's/^master_repl_offset://p')
    # A replica reports its offset to the master only once a second.
    own_offset=$(replication_info -h "$1" -p "$2" | sed -n 's/^slave_repl_offset://p')
    if [ -z "$own_offset" ]; then break; fi
    case $info in *":ip=$1,port=$2,state=online"*) if [ "$own_offset" -ge "$master_offset" ]; then return; fi ;; esac
    sleep 0.05
  done
  cli CLIENT UNPAUSE
  return 1
}
deadline=$(($(date +%s) + 20))
until pause_until_caught_up "$1" "$2"; do
  if [ "$(date +%s)" -ge "$deadline" ]; then failed "$candidate did not catch up: offset ${own_offset:-unknown} of ${master_offset:-unknown}"; fi
  sleep 2
done
ready
deadline=$(($(date +%s) + 20))
while [ "$(date +%s)" -lt "$deadline" ]; do
  follow_new_master "$@"
  sleep 0.02
done
# During a long pause, sentinels also start failovers themselves. These would discard later writes, and only a reset ends them.
reason="the sentinels promoted no replica within 20 s"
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
