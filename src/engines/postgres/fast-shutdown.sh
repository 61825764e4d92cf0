# Turns a shutdown that has begun into a fast one. SIGTERM, the default stop signal, waits for all sessions to end, and so for the kill.
# It never begins a shutdown: the preStop hook runs first, and the pod may be a new one already.
for _ in 1 2 3; do
  for file in "${PGDATA-}/postmaster.pid" /proc/[0-9]*/cwd/postmaster.pid; do
    if [ -r "$file" ]; then break; fi
  done
  { read -r postmaster && while read -r line; do status=$line; done; } <"$file" || exit 0
  case $status in stopping*) kill -INT "$postmaster" && exit 0 ;; esac
  sleep 0.1
done
