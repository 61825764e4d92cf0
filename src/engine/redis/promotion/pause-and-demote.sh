# Pauses writes on this master until sentinels have promoted the replica at $2:$3, then replicates from it immediately: otherwise both
# would accept writes for some seconds. Reports ready when the replica has caught up: the sentinels must not start before. Further
# arguments are host and port of the other replicas that they may choose. Disconnects clients at the end.
case $(replication_info) in
  *role:master*) ;;
  *"master_host:$2"*) ok ;;
  *) failed "this server is not a master" ;;
esac
candidate=$2 caught_up=
shift
# A replica that hangs must not hide the promotion of another one.
with_timeout=${with_timeout:+timeout 2}
# Prints a field of INFO replication; further arguments name another server.
info_field() { field=$1; shift; replication_info "$@" | sed -n "s/^$field://p"; }
# Prints host and port of the first replica in the arguments that is a master.
find_master() {
  while [ "$#" -gt 0 ]; do
    if [ "$(info_field role -h "$1" -p "$2")" = master ]; then echo "$1 $2"; return; fi
    shift 2
  done
}
# Ends the script if one of the replicas in the arguments is a master.
follow_new_master() {
  # shellcheck disable=SC2046 # two words
  set -- $(find_master "$@")
  if [ "$#" = 0 ]; then return; fi
  # Writes stay paused if this is refused: two masters must not accept them.
  expect_ok REPLICAOF "$1" "$2"
  cli CLIENT UNPAUSE
  cli CLIENT KILL TYPE normal SKIPME yes
  if [ "$1" = "$caught_up" ]; then ok; fi
  promoted_at=$(info_field second_repl_offset -h "$1" -p "$2")
  if [ "${promoted_at:-0}" -le "$paused_at" ]; then
    failed "the sentinels promoted $1 at offset ${promoted_at:-unknown} of $paused_at: WRITES MAY BE LOST"
  fi
  if [ "$1" = "$candidate" ]; then ok; fi
  failed "the sentinels promoted $1, not $candidate"
}
# Ends the pause, and fails with the reason $1; the replicas follow. During a long pause, sentinels also start failovers themselves. These
# would discard later writes, and only a reset ends them.
cancel() {
  reason=$1
  shift
  expect_ok CLIENT PAUSE 45000 WRITE
  follow_new_master "$@"
  for host in 127.0.0.1 $(printf '%s %s\n' "$@" | cut -d ' ' -f 1); do
    reply=$(configure_client sentinel; cli -h "$host" SENTINEL RESET '*') || true
    if [ "$reply" != 1 ]; then reason="$reason; the sentinel at $host was not reset, and may STILL PROMOTE a replica"; fi
  done
  late=$(find_master "$@")
  if [ -n "$late" ]; then failed "${late% *} became a SECOND MASTER while the sentinels were reset; writes to this one stay paused for 45 s"; fi
  cli CLIENT UNPAUSE
  failed "$reason"
}
# Pauses are short until the candidate has caught up: the sentinels must not promote it before.
deadline=$(($(date +%s) + 20))
while :; do
  expect_ok CLIENT PAUSE 45000 WRITE
  paused_at=$(info_field master_repl_offset)
  if [ -z "$paused_at" ]; then unknown "this server does not report its offset"; fi
  pause_began=$(date +%s)
  for _ in 1 2 3 4 5 6 7 8 9 10; do
    # A replica reports its offset to the master only once a second.
    offset=$(info_field slave_repl_offset -h "$1" -p "$2")
    if [ -z "$offset" ]; then cancel "$candidate does not report its offset" "$@"; fi
    case $(replication_info) in *":ip=$1,port=$2,state=online"*) if [ "$offset" -ge "$paused_at" ]; then break 2; fi ;; esac
    if [ "$(date +%s)" -ge $((pause_began + 2)) ]; then break; fi
    sleep 0.05
  done
  follow_new_master "$@"
  if [ "$(date +%s)" -ge $((pause_began + 4)) ]; then cancel "the replicas respond too slowly" "$@"; fi
  cli CLIENT UNPAUSE
  if [ "$(date +%s)" -ge "$deadline" ]; then failed "$candidate did not catch up: offset $offset of $paused_at"; fi
  sleep 2
done
caught_up=$candidate
ready
deadline=$(($(date +%s) + 20))
while [ "$(date +%s)" -lt "$deadline" ]; do
  follow_new_master "$@"
  sleep 0.02
done
cancel "the sentinels promoted no replica within 20 s" "$@"
