# Keeps this server the master: cancels a failover that still waits for the replica. A later one completes by itself.
case $(replication_info) in
  *master_failover_state:waiting-for-sync*)
    cli FAILOVER ABORT
    again "the failover is being cancelled" ;;
  *master_failover_state:failover-in-progress*)
    again "the failover ends when the candidate responds; only if its server has been killed, run FAILOVER ABORT on this one" ;;
  *role:master*) save_role; ok ;;
  *role:slave*) failed "this server is a replica: the failover has completed, or the server has restarted during it" ;;
esac
again "its role is unknown"
