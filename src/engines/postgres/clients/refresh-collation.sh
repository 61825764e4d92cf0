# Rebuilds the indexes of each database whose collation has changed, and only then records the new version.
# https://www.postgresql.org/docs/current/sql-altercollation.html#SQL-ALTERCOLLATION-NOTES
PGOPTIONS="$PGOPTIONS -c lock_timeout=60s"
databases=$(sql -c "SELECT datname FROM pg_database
  WHERE datallowconn AND datcollversion <> coalesce(pg_database_collation_actual_version(oid), '')") || exit
printf '%s\n' "$databases" | while IFS= read -r login_database; do
  [ -n "$login_database" ] || continue
  # REFRESH refuses a library that reports no version, such as musl.
  sql <<'SQL'
REINDEX DATABASE :"DBNAME";
UPDATE pg_database SET datcollversion = NULL WHERE datname = current_database() AND pg_database_collation_actual_version(oid) IS NULL;
ALTER DATABASE :"DBNAME" REFRESH COLLATION VERSION;
\echo rebuilt the indexes of :DBNAME
SQL
done
