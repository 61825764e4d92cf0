# Follows `group.sh`: makes this member the only one of its group. No setting stays that would do so again.
trap "sql 'SET GLOBAL group_replication_bootstrap_group = OFF;'" EXIT
if [ -z "$is_in_group" ] && [ "$state" = ONLINE ]; then
  sql 'SET GLOBAL group_replication_force_members = @@group_replication_local_address;'
elif [ -z "$is_in_group" ]; then
  sql 'STOP GROUP_REPLICATION; SET GLOBAL group_replication_bootstrap_group = ON; START GROUP_REPLICATION;'
fi
sql "SET GLOBAL group_replication_force_members = '';"
ok
