# Finds the container's own server and its superuser. Passwords never leave the container and reach psql in its environment only.
# Variables that point to another server are unset.
unset PGHOSTADDR PGSERVICE PGSERVICEFILE PGTARGETSESSIONATTRS PGLOADBALANCEHOSTS
case "${PGHOST-}" in /*) ;; *) unset PGHOST ;; esac
export PGPORT="${PGPORT:-${POSTGRESQL_PORT_NUMBER:-5432}}"
export PGAPPNAME=kubectl-stateful PGCONNECT_TIMEOUT=2 PGCLIENTENCODING=UTF8
export PGOPTIONS='-c statement_timeout=4000 -c lock_timeout=1000 -c client_min_messages=error -c search_path=pg_catalog'
# If user postgres has its own password, POSTGRES_USER is an ordinary user without access to all statistics.
password=$(env_or_file POSTGRES_POSTGRES_PASSWORD POSTGRESQL_POSTGRES_PASSWORD)
user=postgres
if [ -z "$password" ]; then
  password=$(env_or_file PATRONI_SUPERUSER_PASSWORD PGPASSWORD_SUPERUSER POSTGRES_PASSWORD POSTGRESQL_PASSWORD)
  user=$(env_or_file PATRONI_SUPERUSER_USERNAME PGUSER_SUPERUSER POSTGRES_USER POSTGRESQL_USERNAME)
fi
if [ -n "$password" ]; then export PGPASSWORD="$password"; fi
