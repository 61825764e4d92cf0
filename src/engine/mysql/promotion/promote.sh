# Makes this replica a writable primary. It has executed everything: only its replication settings are deleted, at the end, because
# without them it could not become a replica again.
remove_read_only_option
sql "$stop_replica; $set_writable;"
sql "$reset_replica;"
ok
