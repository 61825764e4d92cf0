# Pauses pools for at most $seconds. It waits $patience seconds for open transactions; the shutdown of the primary then ends them.
seconds=$1 patience=$2 first_pool=$3
shift 2

marker_of "$first_pool"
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
# Succeeds for a timeout, after which the pool stays paused, and if this step is repeated.
was_paused() { case "$1 $answer" in 124* | *'already suspended/paused'*) ;; *) printf '%s\n' "$answer" >&2 && return 1 ;; esac }
waiting=
pause_pool() {
  { answer=$(console "$patience" -c "PAUSE ${1:+\"$1\"}" 2>&1) || was_paused $?; } &
  waiting="$waiting $!"
}
each_name pause_pool "$@"
for process in $waiting; do wait "$process" || failed; done
ok
