# Prints the transactions that wait for the second phase of their commit.
sql -P tuples_only=off -P format=aligned -c 'TABLE pg_catalog.pg_prepared_xacts'
