# shellcheck shell=bash
# /commands has the probes, and each printed command under its text. The file of each engine defines `failed_logins`.
trap 'echo "failed: $BASH_COMMAND"; tail -n 8 /tmp/log /tmp/errors /tmp/clients; exit 1' ERR
set -E

# Runs the repair that a finding prints as $1, or the one with that name and the other arguments.
typed() { sh "/commands/$1" "${@:2}"; }

fails() { if "$@"; then return 1; fi; }

soon() {
  local deadline=$((SECONDS + 200))
  until "$@" >/dev/null 2>&1; do
    [ "$SECONDS" -lt "$deadline" ]
    sleep 0.3
  done
}

# Two rounds of `status --watch`, which must cause $1 failed logins. Sets $code to the exit code of the role's probe.
status() {
  local state=Allowed before earlier
  before=$(failed_logins || true)
  : >/tmp/clients
  for _ in 1 2; do
    code=0
    sh /commands/role-$state >/tmp/role 2>/tmp/errors </dev/null || code=$?
    [ "$code" = 0 ] || break
    if grep -q 'the first login was rejected' /tmp/errors; then state=Rejected; fi
    earlier=$(cat /tmp/clients)
    sh /commands/clients-$state "$earlier" >/tmp/clients </dev/null
  done
  [ $(($(failed_logins || true) - before)) = "$1" ]
}
