# Sends the signal of pg_terminate_backend to each session outside a transaction. That needs no connection.
# https://www.postgresql.org/docs/current/monitoring-ps.html
ended=0
for process in /proc/[0-9]*; do
  title=$(tr -d '\0' 2>/dev/null <"$process/cmdline") || continue
  case $title in
    *': walsender '* | *' idle in transaction'*) ;;
    'postgres: '*') idle'* | 'postgres: '*' [local] idle'*) kill -TERM "${process#/proc/}" && ended=$((ended + 1)) ;;
  esac
done
[ "$ended" -gt 0 ] || failed "no idle session was ended: stop the clients, or restart the member"
echo "idle sessions ended: $ended"
