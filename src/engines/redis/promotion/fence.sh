# Makes this master refuse writes, by requiring $required_replicas replicas. CLIENT PAUSE would
# make sentinels consider it down, so it is used only without CONFIG. Then waits until its replicas, at least
# $awaited_replicas, have acknowledged the last write.
required_replicas=$1 awaited_replicas=${2:-0}

if [ -n "$config" ]; then
  set_setting min-replicas-to-write "$required_replicas"
  # With a maximum lag of 0, the server ignores that setting. unfence.sh recognises this value.
  case $(setting min-replicas-max-lag) in
    0) set_setting min-replicas-max-lag 99999 ;;
    '' | *[!0-9]*) again "min-replicas-max-lag is unknown" ;;
  esac
else
  # The pause lasts for a year. INFO does not report it, so the probe reads this file.
  expect_ok CLIENT PAUSE 31536000000 WRITE
  : >"$state.paused"
fi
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
