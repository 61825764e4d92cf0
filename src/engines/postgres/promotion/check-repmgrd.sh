# Fails unless the repmgrd of this standby would take part in an election.
if [ "${REPMGR_FAILOVER:-automatic}" != automatic ]; then failed "REPMGR_FAILOVER is not automatic"; fi
is_active=$(sql -d "${REPMGR_DATABASE:-repmgr}" -c 'SELECT repmgr.repmgrd_is_running() AND repmgr.repmgrd_is_paused() IS NOT TRUE')
if [ "$is_active" != t ]; then again "repmgrd is paused, or does not run"; fi
ok
