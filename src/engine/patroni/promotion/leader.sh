# Defines `leader`, which prints the leader in the DCS, and `runs`, which checks that the server here runs as the primary.
leader() {
  fetch "$base/cluster" | tr '{' '\n' | sed -n '/"role": *"leader"/s/.*"name": *"\([^"]*\)".*/\1/p'
}
runs() {
  case $(fetch "$base/patroni") in *'"state": "running"'*'"role": "'[pm]*) return 0 ;; esac
  return 1
}
# Waits for the leader, at most until the time in $until, and sets $leads: `new` for $2; `other` for neither $1 nor $2; `old` when $1 has
# remained the leader, with its server running, for 5 s: an accepted request would have stopped that server at once; else `unknown`.
settle() {
  since= leads=unknown
  while now=$(date +%s) && [ "$now" -lt "$until" ]; do
    who=$(leader)
    case $who in
      "$2") leads=new && return ;;
      "$1") if runs; then since=${since:-$now}; else since=; fi ;;
      '') since= ;;
      *) leads=other && return ;;
    esac
    if [ -n "$since" ] && [ $((now - since)) -ge 5 ]; then leads=old && return; fi
    sleep 0.3
  done
}
until=$(($(date +%s) + 50))
