# Succeeds if this server was never promoted. $2 is its run ID: after a restart, its arguments may have made it a replica again.
kill_earlier_scripts
case $(cli INFO | tr -d '\r') in
  *role:master*) failed "this server is already a master" ;;
  *"run_id:$2"*role:slave*) ok ;;
  *role:slave*) failed "this server has restarted, and may have accepted writes as the master before: run a new failover" ;;
esac
again "its role is unknown"
