# Makes a member the primary of the group. $1 its UUID, $2 how many seconds running transactions may take.
sql "SELECT group_replication_set_as_primary('$1', $2);"
ok
