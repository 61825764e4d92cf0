# The state of this member in its group, and whether it reaches the majority there.
members=performance_schema.replication_group_members
state=$(sql "SELECT MEMBER_STATE FROM $members WHERE MEMBER_ID = @@server_uuid;")
has_majority=$(sql "SELECT 2 * SUM(MEMBER_STATE <> 'UNREACHABLE') > COUNT(*) FROM $members;")
case $state:$has_majority in ONLINE:1 | RECOVERING:1) is_in_group=yes ;; *) is_in_group= ;; esac
