# Runs psql, or another program with the login in its environment. A person's session has neither the name nor the timeouts of a probe.
if ! login_psql -c '' >/dev/null 2>&1 </dev/null && ! find_login; then host='' login_database=postgres; fi
export PGUSER="$user" PGDATABASE="${PGDATABASE:-$login_database}"
if [ -n "$host" ]; then export PGHOST="$host"; fi
unset PGAPPNAME PGOPTIONS PGCONNECT_TIMEOUT
case ${1--} in -*) set -- psql "$@" ;; esac
exec "$@"
