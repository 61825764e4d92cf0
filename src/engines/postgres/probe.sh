# Runs a statement.
statement=$1

login_psql -c "$statement"
code=$?
# Exit code 2: no connection.
if [ "$code" -ne 2 ]; then exit "$code"; fi
require_login
login_psql -c "$statement"
