# Makes this master refuse writes, by requiring $required_replicas replicas. CLIENT PAUSE would
# make sentinels consider it down, so it is used only without CONFIG. Then waits until its replicas, at least
# $awaited_replicas, have acknowledged the last write.
required_replicas=$1 awaited_replicas=${2:-0}

if [ -n "$config" ]; then raise_min_replicas "$required_replicas"; else pause_clients || failed "CLIENT PAUSE: $reply"; fi
fenced_at=$(replication_info | values_of master_repl_offset:)
if [ -z "$fenced_at" ]; then again "its offset is unknown"; fi
# A replica acknowledges once a second, unless a client waits for its own command. If this is not permitted, the pause is only longer.
[ -z "$config" ] || printf 'PUBLISH kubectl-stateful fenced\nWAIT %s 1000\n' "$awaited_replicas" | cli >/dev/null || true
for _ in 1 2 3 4 5 6 7 8; do
  replicas=0 behind=0
  for replica in $(replication_info | values_of slave); do
    case $replica in *,offset=*) offset=${replica#*,offset=} && offset=${offset%%,*} ;; *) continue ;; esac
    replicas=$((replicas + 1)) behind=$((behind + (offset < fenced_at)))
  done
  if [ "$replicas" -ge "$awaited_replicas" ] && [ "$behind" = 0 ]; then ok; fi
  sleep 0.2
done
again "only $((replicas - behind)) of its replicas have caught up"
