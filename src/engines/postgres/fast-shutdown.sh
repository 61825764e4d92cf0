# Turns a shutdown that has begun into a fast one. SIGTERM, the default stop signal, waits for all sessions to end, and so for the kill.
# It begins a shutdown only for a server that gets no signal.
pass_stop_signal INT postgres postmaster
for _ in 1 2 3; do
  for file in "${PGDATA-}/postmaster.pid" /proc/[0-9]*/cwd/postmaster.pid; do
    if [ -r "$file" ]; then break; fi
  done
  { read -r postmaster && while read -r line; do status=$line; done; } <"$file" || exit 0
  case $status in stopping*) kill -INT "$postmaster" && exit 0 ;; esac
  sleep 0.1
done
