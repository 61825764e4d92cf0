# Removes the replication source. Arguments: variables and their values.
run "$stop; $forget;"
switch "$@"
ok
