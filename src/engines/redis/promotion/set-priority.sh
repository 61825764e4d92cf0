# Sets the replica-priority of this server to $priority. Sentinels prefer the lowest one; 0 means
# never.
priority=$1

expect_ok CONFIG SET replica-priority "$priority"
rewrite_config
ok
