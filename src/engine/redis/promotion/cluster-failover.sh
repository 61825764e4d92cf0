# Promotes this replica in its cluster. The master pauses its clients until the replica has caught up; with FORCE as $2 the master
# is not involved.
mine() { ask CLUSTER NODES | grep myself; }
case $(mine) in *myself,master*) ok ;; esac
order CLUSTER FAILOVER ${2:+"$2"}
until=$(($(date +%s) + 20))
while [ "$(date +%s)" -lt "$until" ]; do
  case $(mine) in *myself,master*) ok ;; esac
  sleep 0.05
done
failed "not promoted within 20 s: the master did not respond, or a majority of masters did not vote for this replica"
