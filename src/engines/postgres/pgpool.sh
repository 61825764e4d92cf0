# Asks through the proxy $1 whether the server that gets the writes is a standby. A pooler refuses options.
PGOPTIONS='' psql -XAtqw -h "$1" -U "${user:-postgres}" -d postgres -c '/*NO LOAD BALANCE*/ SELECT pg_catalog.pg_is_in_recovery()'
