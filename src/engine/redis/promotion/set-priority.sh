# Sets the replica-priority of this server to $2. Sentinels prefer the lowest one; 0 means never.
order CONFIG SET replica-priority "$2"
keep
ok
