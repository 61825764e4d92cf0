# Defines `read_leader`, which prints the leader in the DCS, and `is_running_primary`, which checks the role of the local server.
read_leader() {
  row=$(fetch "$base/cluster" | tr '{' '\n' | lines_like '*"role": "leader"*')
  row=${row#*'"name": "'}
  printf %s "${row%%\"*}"
}
is_running_primary() {
  case $(fetch "$base/patroni") in *'"state": "running"'*'"role": "'[pm]*) return 0 ;; esac
  return 1
}
# After it has accepted a switchover, Patroni runs a checkpoint while it still reports the server as running.
is_in_checkpoint() { [ -n "$(cat /proc/[0-9]*/cmdline 2>/dev/null | tr '\0' '\n' | lines_like 'postgres: * CHECKPOINT*')" ]; }
# Waits for the leader, until $deadline, and sets $outcome: `new` for $to_member; `other` for
# neither $from_member nor $to_member; `old` when $from_member has remained the leader, with its
# server running, for 5 s: an accepted request would have begun to stop that server; else `unknown`.
wait_for_leader() {
  from_member=$1 to_member=$2
  since='' outcome=unknown
  while now=$(date +%s) && [ "$now" -lt "$deadline" ]; do
    current_leader=$(read_leader)
    case $current_leader in
      "$to_member") outcome=new && return ;;
      "$from_member") if is_running_primary && ! is_in_checkpoint; then since=${since:-$now}; else since=; fi ;;
      '') since= ;;
      *) outcome=other && return ;;
    esac
    if [ -n "$since" ] && [ $((now - since)) -ge 5 ]; then outcome=old && return; fi
    sleep 0.3
  done
}
deadline=$(($(date +%s) + 50))
