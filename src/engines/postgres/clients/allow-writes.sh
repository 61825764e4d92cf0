# Ends default_transaction_read_only in $database, or without one in the whole server.
database=${1-}

if [ -n "$database" ]; then
  echo 'ALTER DATABASE :"database" RESET default_transaction_read_only;' | sql -v "database=$database" || exit
else
  sql -o /dev/null -c 'ALTER SYSTEM SET default_transaction_read_only = off' -c 'SELECT pg_catalog.pg_reload_conf()'
fi
echo "new sessions can write"
