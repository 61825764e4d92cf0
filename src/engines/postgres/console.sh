# Runs psql, or another program with the login in its environment. A person's session has neither the name nor the timeouts of a probe.
if ! login_psql -c '' >/dev/null 2>&1 </dev/null && ! find_login; then host='' login_database=postgres; fi
# The tables of the application are in the database that the image has created. Without a variable, that has the name of the user.
# Its owner can redefine functions there, so the commands that `status` prints name the database postgres.
application_database=$(env_or_file POSTGRES_DB POSTGRES_DATABASE POSTGRESQL_DATABASE POSTGRES_USER)
if [ -z "${PGDATABASE-}" ] && [ -n "$application_database" ] &&
  (login_database=$application_database && login_psql -c '' >/dev/null 2>&1 </dev/null); then
  login_database=$application_database
fi
export PGUSER="$user" PGDATABASE="${PGDATABASE:-$login_database}"
if [ -n "$host" ]; then export PGHOST="$host"; fi
unset PGAPPNAME PGOPTIONS PGCONNECT_TIMEOUT
case ${1--} in -*) set -- psql "$@" ;; esac
exec "$@"
