# Defines `sql`, which runs the statements of a repair as the superuser, and ends the script at their first error.
export PGCONNECT_TIMEOUT=30
login_psql -c '' >/dev/null 2>&1 </dev/null || find_login || failed "$login_errors"
# The owner of a database can give it another search_path, in which its own functions come first.
export PGOPTIONS='-c search_path=pg_catalog -c default_transaction_read_only=off -c client_min_messages=error -c statement_timeout=0 -c lock_timeout=0'
sql() { login_psql -v ON_ERROR_STOP=1 "$@" || exit; }
