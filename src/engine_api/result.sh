# The result of a script that changes something is the last line of its output; all other output goes to stderr. Without a reason, the
# last error message on stderr is the reason.
#   ok [VALUE]        it is done, by this script or before
#   ok warning: TEXT  the same, and the run ends with this warning
#   again [REASON]    not yet: repeating the script may help, and does no harm
#   more [REASON]     a part is done: the script is repeated at once
#   failed [REASON]   refused: repeating the script does not help
#   unknown [REASON]  it is unknown what was changed, as after a script that ends without a result
set -eu
exec 3>&1 >&2
# Marks this script and its programs for `kill_earlier_scripts`.
exec 9</dev/full
# A script outlives its timeout and its client. One that has hung must not continue after its undo.
# Not for PostgreSQL: as process 1 it inherits the killed programs, and takes their end for a crash of the server.
kill_earlier_scripts() {
  exec 9<&-
  has_killed=
  for process in /proc/[0-9]*; do
    # shellcheck disable=SC3013 # dash, bash and BusyBox have it
    if [ "$process/fd/9" -ef /dev/full ] && kill -KILL "${process#/proc/}"; then has_killed=yes; fi
  done
  if [ -n "$has_killed" ]; then again "ending an earlier command"; fi
}
result() {
  printf '%s' "$*" | tr '\n' ' ' >&3
  echo >&3
}
# Keep a value in a variable first: `ok "$(program)"` would hide that the program failed.
ok() { result ok "$@"; exit 0; }
again() { result again "$@"; exit 1; }
more() { result more "$@"; exit 1; }
failed() { result failed "$@"; exit 1; }
unknown() { result unknown "$@"; exit 1; }
login_rejected() { failed "$@"; }
no_client() { failed "$@"; }
no_credentials() { failed "$@"; }
no_setting() { failed "missing setting $1"; }
# Reports that the script is prepared and now waits for its counterpart in a coordinated pair.
ready() { echo ready >&3; }
# Reads the line that another command returned, as $received. No other program reads the standard input.
receive() {
  IFS= read -r received || failed "nothing was received on the standard input"
  exec </dev/null
}
# Ends the script unless $received has only the characters $1. The member that has sent it may be compromised.
require_received() {
  case $received in *[!$1]*) failed "the other member has sent unexpected characters" ;; esac
}
# Waits in a helper pod for its input file $1, for ten minutes: a pod that never ends would keep the PVCs in use.
wait_for_input() {
  polls=6000
  until [ -e "$1" ]; do
    polls=$((polls - 1))
    if [ "$polls" = 0 ]; then failed "no input was received"; fi
    sleep 0.1
  done
}
# Ends a script in a helper pod with a result for the user.
report() {
  printf %s "$1" >/dev/termination-log
  ok "$1"
}
# Ends the script after a program failed with the exit code $1 and the output $2. A missing program or permission is not retried.
exit_on_error() {
  printf '%s\n' "$2" >&2
  case "$1 $2" in
    12[67]' '* | *'ccess denied'* | *'ermission denied'* | *'uthentication failed'* | *'uthenticationException'* | \
      *'uthorizationException'* | *'uthorization Violation'* | *'equires authentication'* | *'ot authorized'* | *NOAUTH* | *NOPERM* | \
      *WRONGPASS* | *'no password supplied'* | *'no pg_hba.conf entry'* | *'Read-only file system'*) failed ;;
  esac
  again
}
# Runs a program that can be repeated, and keeps its output in $output. Ends the script if it fails.
attempt() { output=$("$@" 2>&1) || exit_on_error $? "$output"; }
