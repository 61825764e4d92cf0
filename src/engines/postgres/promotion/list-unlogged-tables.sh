# Lists the unlogged tables and sequences of all databases, and prints `end` last. Changes nothing.
set -eu
query() (
  login_database=$1
  login_psql -c "$2" </dev/null
)
login_psql -c '' 2>/dev/null || require_login
databases=$(login_psql -c 'SELECT datname FROM pg_database WHERE datallowconn AND datconnlimit <> -2')
# Unlike an argument, the variable cannot be a connection string.
printf '%s\n' "$databases" | while IFS= read -r database; do
  query "$database" "SELECT format('%I.%s', current_database(), oid::regclass) FROM pg_class WHERE relpersistence = 'u' AND relkind IN ('r', 'S') ORDER BY relkind DESC"
done
echo end
