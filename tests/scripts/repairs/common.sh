# shellcheck shell=bash
# The file of each engine defines `server`, `rows` and `stop`. A variable REPAIR_name has each command of repairs.yaml.

start() {
  server >/tmp/log 2>&1 &
  until rows >/dev/null 2>&1; do
    kill -0 $! || { cat /tmp/log; exit 1; }
    sleep 0.2
  done
}

# Proves that the server fails with the message $2, and has $3 rows after the repair $1.
cures() {
  local repair=REPAIR_$1
  server >/tmp/log 2>&1 || true
  grep -iF "$2" /tmp/log || { cat /tmp/log; exit 1; }
  sh -c "${!repair}" >/tmp/repair 2>&1 || { cat /tmp/repair; exit 1; }
  start
  [ "$(rows)" = "$3" ]
  stop
  wait
}
