# Sets the replica-priority of this server to $priority. Sentinels prefer the lowest one; 0 means
# never.
priority=$1

set_setting replica-priority "$priority"
replace_temporary_value replica-priority 1
ok
