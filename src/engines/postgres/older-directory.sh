# Passes an older data directory to probe.sql. pg_upgrade writes pg_control of the old directory
# after it was given the new one, so an upgrade does not count.
find_older_directory "$own_dir" PG_VERSION global/pg_control
PGOPTIONS="$PGOPTIONS${older_directory:+ -c kubectl_stateful.older_directory=$older_directory}"
