# Makes this master refuse writes, by requiring $2 replicas. CLIENT PAUSE would expire, and make the sentinels consider it down.
case $(cli CONFIG GET min-replicas-max-lag | tail -n 1) in
  [1-9]*) ;;
  *) failed "min-replicas-max-lag is 0 or unknown, so writes cannot be stopped" ;;
esac
expect_ok CONFIG SET min-replicas-to-write "$2"
ok
