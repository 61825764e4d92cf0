# Sets the replica-priority of this server to $2. Sentinels prefer the lowest one; 0 means never.
expect_ok CONFIG SET replica-priority "$2"
rewrite_config
ok
