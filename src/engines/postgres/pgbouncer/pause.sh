# Pauses pools for at most $1 seconds. It waits $2 seconds for open transactions; the shutdown of the primary then ends them.
seconds=$1 patience=$2
shift 2
marker_of "$1"
echo $$ >"$marker"
# The timer starts first, and outlives this script and its client.
(
  trap '' HUP INT
  end=$(($(date +%s) + seconds))
  while [ "$(cat "$marker")" = $$ ]; do
    if [ "$(date +%s)" -ge "$end" ]; then : >"$marker.early" && release "$@"; fi
    sleep 0.5
  done
) </dev/null >/dev/null 2>&1 3>&- 9<&- &
# PAUSE interrupts logins to the server, and each failed one would block its pool for server_login_retry.
attempt console 3 -c 'SET server_login_retry = 0'
waiting=
pause_pool() {
  console "$patience" -c "PAUSE \"$1\"" &
  waiting="$waiting $!"
}
each_pool pause_pool "$@"
for process in $waiting; do
  # The exit codes of `timeout` in GNU and in BusyBox. The pool stays paused.
  wait "$process" || case $? in 124 | 143) ;; *) failed ;; esac
done
ok
