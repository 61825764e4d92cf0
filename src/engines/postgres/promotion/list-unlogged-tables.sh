# Lists the unlogged tables and sequences of all databases, and prints `end` last. Changes nothing.
set -eu
host=
query() { PGDATABASE=$1 psql -XAtqw ${host:+-h "$host"} -U "${user:-postgres}" -c "$2" </dev/null; }
query postgres '' 2>/dev/null || host=127.0.0.1
databases=$(query postgres 'SELECT datname FROM pg_database WHERE datallowconn AND datconnlimit <> -2')
# Unlike an argument, the variable cannot be a connection string.
printf '%s\n' "$databases" | while IFS= read -r database; do
  query "$database" "SELECT format('%I.%s', current_database(), oid::regclass) FROM pg_class WHERE relpersistence = 'u' AND relkind IN ('r', 'S') ORDER BY relkind DESC"
done
echo end
