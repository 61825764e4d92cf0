# Waits until a switchover from $1 to $2 has succeeded or expired: Patroni cannot cancel it.
settle "$1" "$2"
case $leads in
  old) ok ;;
  new) failed "$2 is the leader: the switchover succeeded" ;;
  other) failed "the leader is $who, neither $1 nor $2" ;;
  *) again "the leader is unknown" ;;
esac
