# Makes this master refuse writes, by requiring $required_replicas replicas. CLIENT PAUSE would
# expire, and make the sentinels consider it down. Then waits until its replicas, at least
# $awaited_replicas, have acknowledged the last write.
required_replicas=$1 awaited_replicas=${2:-0}

expect_ok CONFIG SET min-replicas-to-write "$required_replicas"
# With a maximum lag of 0, the server ignores that setting. unfence.sh recognises this value.
case $(cli CONFIG GET min-replicas-max-lag | tail -n 1) in
  0) expect_ok CONFIG SET min-replicas-max-lag 99999 ;;
  '' | *[!0-9]*) again "min-replicas-max-lag is unknown" ;;
esac
fenced_at=$(replication_info | values_of master_repl_offset:)
if [ -z "$fenced_at" ]; then again "its offset is unknown"; fi
# A replica acknowledges once a second, unless a client waits for its own command. If this is not permitted, the pause is only longer.
printf 'PUBLISH kubectl-stateful fenced\nWAIT %s 1000\n' "$awaited_replicas" | cli >/dev/null || true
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
