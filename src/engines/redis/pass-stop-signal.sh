# Passes the stop signal to a server whose shell, as process 1, ignores it. The server would accept
# writes until it is killed, and lose those since its last snapshot.
read -r first </proc/1/comm || exit 0
case $first in sh | bash | dash | ash) ;; *) exit 0 ;; esac
while read -r field mask; do
  # The bit of SIGTERM among the signals that it handles.
  case $field$mask in SigCgt:*[4-7c-f]???) exit 0 ;; esac
done </proc/1/status

# A preStop hook comes first. It has begun by then, and has no parent in the container.
sleep 1
read -r uptime _ </proc/uptime
server=
for file in /proc/[0-9]*/stat; do
  read -r pid name _ parent _ _ _ _ _ _ _ _ _ _ _ _ _ _ _ _ _ started _ 2>/dev/null <"$file" || continue
  case $parent:$name in
    0:*)
      # Neither have the shells of the plugin, whose name is $0.
      case $pid:$(tr '\0' ' ' 2>/dev/null <"/proc/$pid/cmdline") in 1:* | *"$0"*) ;; *) exit 0 ;; esac
      ;;
    # The pod may be a new one already.
    '1:(redis-server)' | '1:(valkey-server)') if [ $((${uptime%.*} - started / 100)) -gt 10 ]; then server=$pid; fi ;;
  esac
done
if [ -n "$server" ]; then kill -TERM "$server"; fi
