# Makes a member the primary of the group. $1 its UUID, $2 how many seconds running transactions may take.
# An earlier request outlives its session, and the function would report that this member is the primary already.
pending=$(sql "SELECT count(*) FROM performance_schema.threads WHERE NAME = 'thread/group_rpl/THD_group_action_coordinator';")
if [ "$pending" != 0 ]; then again "the group is still changing its primary"; fi
sql "SELECT group_replication_set_as_primary('$1', $2);"
ok
