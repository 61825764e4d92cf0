# Makes a member the primary of the group. Running transactions may take $timeout_seconds.
member_uuid=$1 timeout_seconds=$2

# An earlier request outlives its session, and the function would report that this member is the primary already.
pending=$(sql "SELECT count(*) FROM performance_schema.threads WHERE NAME = 'thread/group_rpl/THD_group_action_coordinator';")
if [ "$pending" != 0 ]; then again "the group is still changing its primary"; fi
sql "SELECT group_replication_set_as_primary('$member_uuid', $timeout_seconds);"
ok
