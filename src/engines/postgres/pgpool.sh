# Asks through the proxy $proxy_host whether the server that gets the writes is a standby. A pooler
# refuses options.
proxy_host=$1

PGOPTIONS='' psql -XAtqw -h "$proxy_host" -U "$user" -d postgres -c '/*NO LOAD BALANCE*/ SELECT pg_catalog.pg_is_in_recovery()'
