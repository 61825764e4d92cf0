# Follows `group.sh`: makes this member join. Its start script may be doing the same.
if [ -n "$is_in_group" ]; then ok; fi
if [ "$state" != OFFLINE ]; then attempt run_client -e 'STOP GROUP_REPLICATION'; fi
attempt run_client -e 'START GROUP_REPLICATION'
ok
