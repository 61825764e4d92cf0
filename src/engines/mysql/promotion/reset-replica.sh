# Removes the replication source. Arguments: variables and their values.
sql "$stop_replica; $reset_replica;"
set_variables "$@"
ok
