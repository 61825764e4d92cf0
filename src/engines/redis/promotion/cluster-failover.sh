# Promotes this replica in its cluster. The master pauses its clients until the replica has caught
# up; with FORCE as $mode the master is not involved, and with TAKEOVER no other master either.
mode=${1-}

case $(cli CLUSTER NODES) in *myself,master*) ok ;; esac
expect_ok CLUSTER FAILOVER ${mode:+"$mode"}
deadline=$(($(date +%s) + 20))
while [ "$(date +%s)" -lt "$deadline" ]; do
  case $(cli CLUSTER NODES) in *myself,master*) ok ;; esac
  sleep 0.05
done
failed "not promoted within 20 s: the master did not respond, or a majority of masters did not vote for this replica"
