# Runs the statement $1.
query() { psql -XAtqw "$@" -U "${user:-postgres}" -d postgres -c "$statement"; }
statement=$1
query
code=$?
# Exit code 2: no connection. Some servers accept root over TCP only.
if [ "$code" -eq 2 ]; then query -h 127.0.0.1; code=$?; fi
exit "$code"
