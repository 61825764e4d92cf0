# Waits until a switchover from $1 to $2 has succeeded or expired: Patroni cannot cancel it.
wait_for_leader "$1" "$2"
case $outcome in
  old) ok ;;
  new) failed "$2 is the leader: the switchover succeeded" ;;
  other) failed "the leader is $current_leader, neither $1 nor $2" ;;
  *) again "the leader is unknown" ;;
esac
