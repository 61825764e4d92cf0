# Runs a statement.
statement=$1

{ error=$(login_psql -c "$statement" 2>&1 >&4); } 4>&1
code=$?
[ -z "$error" ] || printf '%s\n' "$error" >&2
# Exit code 2: no connection.
if [ "$code" -ne 2 ]; then exit "$code"; fi
note_rejection "$error"
require_login
if [ -n "$rejection" ]; then echo 'the first login was rejected' >&2; fi
login_psql -c "$statement"
