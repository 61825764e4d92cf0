# Succeeds if this server was never promoted. $run_id is its run ID: after a restart, its arguments
# may have made it a replica again.
run_id=$1

kill_earlier_scripts
case $(cli INFO | tr -d '\r') in
  *role:master*) failed "this server is already a master" ;;
  *"run_id:$run_id"*role:slave*) ok ;;
  *role:slave*) failed "this server has restarted, and may have accepted writes as the master before: run a new failover" ;;
esac
again "its role is unknown"
