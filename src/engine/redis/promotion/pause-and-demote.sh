# Pauses writes on this master until sentinels have promoted the replica at $2:$3, then replicates from it at once: otherwise both
# would accept writes for some seconds. Is ready when the replica has caught up: the sentinels must not start before. Further
# arguments are host and port of the other replicas that they may choose. Disconnects clients at the end.
case $(replication) in
  *role:master*) ;;
  *"master_host:$2"*) ok ;;
  *) failed "this server is not a master" ;;
esac
wanted=$2
shift
give_up() {
  ask CLIENT UNPAUSE
  failed "$1"
}
order CLIENT PAUSE 45000 WRITE
until=$(($(date +%s) + 20))
while :; do
  info=$(replication)
  own=$(printf '%s\n' "$info" | sed -n 's/^master_repl_offset://p')
  its=$(printf '%s\n' "$info" | sed -n "s/^slave[0-9]*:ip=$1,port=$2,.*offset=\([0-9]*\).*/\1/p")
  if [ -n "$own" ] && [ "$own" = "$its" ]; then break; fi
  if [ "$(date +%s)" -ge "$until" ]; then give_up "$wanted did not catch up: offset ${its:-unknown} of ${own:-unknown}"; fi
  sleep 0.05
done
ready
until=$(($(date +%s) + 20))
while [ "$(date +%s)" -lt "$until" ]; do
  if [ "$(ask -h "$1" -p "$2" ROLE | head -n 1)" = master ]; then
    # Writes stay paused if this is refused: two masters must not accept them.
    order REPLICAOF "$1" "$2"
    ask CLIENT UNPAUSE
    ask CLIENT KILL TYPE normal SKIPME yes
    if [ "$1" != "$wanted" ]; then failed "the sentinels promoted $1, not $wanted"; fi
    ok
  fi
  # The next replica.
  set -- "$@" "$1" "$2"
  shift 2
  sleep 0.02
done
give_up "the sentinels promoted no replica within 20 s"
