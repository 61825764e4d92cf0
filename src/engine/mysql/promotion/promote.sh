# Makes this replica a writable primary. It has executed everything: only its replication settings are deleted, at the end, because
# without them it could not become a replica again.
release
run "$stop; $unlock;"
run "$forget;"
ok
