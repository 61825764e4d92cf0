# Keeps this server the master: cancels a failover that still waits for the replica. A later one completes by itself.
case $(replication_info) in
  *master_failover_state:waiting-for-sync*)
    cli FAILOVER ABORT
    again "the failover is being cancelled" ;;
  *master_failover_state:failover-in-progress*) again "the failover is in progress" ;;
  *role:master*) ok ;;
  *role:slave*) failed "the failover has completed" ;;
esac
again "its role is unknown"
