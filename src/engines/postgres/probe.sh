# Runs a statement.
statement=$1

query() { psql -XAtqw "$@" -U "${user:-postgres}" -d postgres -c "$statement"; }
query
code=$?
# Exit code 2: no connection. Some servers accept root over TCP only.
if [ "$code" -eq 2 ]; then
  { errors=$(query -h 127.0.0.1 2>&1 >&3); } 3>&1
  code=$?
  case $errors in
    *'no password supplied'*) no_credentials "$errors" ;;
    ?*) printf '%s\n' "$errors" >&2 ;;
  esac
fi
exit "$code"
