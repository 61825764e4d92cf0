# Rebuilds the indexes of each database whose collation has changed, and only then records the new version.
# https://www.postgresql.org/docs/current/sql-altercollation.html#SQL-ALTERCOLLATION-NOTES
find_login || failed "$login_errors"
export PGOPTIONS='-c default_transaction_read_only=off -c client_min_messages=error -c statement_timeout=0 -c lock_timeout=60s'
databases=$(login_psql -c "SET search_path = pg_catalog" -c "SELECT datname FROM pg_database
  WHERE datallowconn AND datcollversion <> coalesce(pg_database_collation_actual_version(oid), '')") || exit
printf '%s\n' "$databases" | while IFS= read -r login_database; do
  [ -n "$login_database" ] || continue
  # REFRESH refuses a library that reports no version, such as musl.
  login_psql -v ON_ERROR_STOP=1 <<'SQL' || exit
REINDEX DATABASE :"DBNAME";
SET search_path = pg_catalog;
UPDATE pg_database SET datcollversion = NULL WHERE datname = current_database() AND pg_database_collation_actual_version(oid) IS NULL;
ALTER DATABASE :"DBNAME" REFRESH COLLATION VERSION;
\echo rebuilt the indexes of :DBNAME
SQL
done
