# Waits until a switchover from $old_leader to $candidate has succeeded or expired: Patroni cannot
# cancel it.
old_leader=$1 candidate=$2

wait_for_leader "$old_leader" "$candidate"
case $outcome in
  old) ok ;;
  new) failed "$candidate is the leader: the switchover succeeded" ;;
  other) failed "the leader is $current_leader, neither $old_leader nor $candidate" ;;
  *) again "the leader is unknown" ;;
esac
