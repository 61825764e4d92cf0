# Makes this member the primary of its group.
sql 'SELECT group_replication_set_as_primary(@@server_uuid);'
