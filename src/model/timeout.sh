# Defines `with_timeout`, which leaves no process behind. The program `timeout` does: that of BusyBox gives its watcher to process 1, and any
# gives it the children of a script that it ends. Process 1 is the server. Most servers never reap such a process, Redis delays its snapshots
# for them, and PostgreSQL takes their end for a crash of a backend.
# https://www.postgresql.org/docs/17/runtime-config-error-handling.html#GUC-RESTART-AFTER-CRASH

# Prints the IDs of the children of the process $1, including those that it has not reaped yet.
children_of() {
  for stat in /proc/[0-9]*/stat; do
    read -r fields <"$stat" || continue
    after_name=${fields##*) }
    case ${after_name#* } in "$1 "*) echo "${fields%% *}" ;; esac
  done
}
# Kills those of the process $1 and its descendants that have no children, so that each is reaped by its own parent.
kill_leaves() {
  # A stopped process cannot start another child.
  kill -STOP "$1" || return
  children=$(children_of "$1")
  if [ -z "$children" ]; then kill -KILL "$1"; return; fi
  kill -CONT "$1"
  for child in $children; do kill_leaves "$child" || true; done
}
# Runs a command for at most $1 seconds. Exits with its code, or with 124 after the timeout. Without the program `sleep`, there is no limit.
with_timeout() (
  set +e
  # A background command gets no standard input, and shells report killed children on the standard error.
  exec 7<&0 6>&2 2>/dev/null
  sleep "$1" &
  timer=$!
  shift
  { ("$@") <&7 2>&6 6>&- 7<&-; code=$?; kill -KILL "$timer"; exit "$code"; } &
  worker=$!
  if ! wait "$timer"; then wait "$worker"; exit; fi
  # A script continues with its next command.
  rounds=200
  while [ "$rounds" != 0 ] && kill_leaves "$worker"; do
    rounds=$((rounds - 1))
    sleep 0.05
  done
  wait "$worker"
  exit 124
)
