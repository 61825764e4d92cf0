# Gives a new node every row that another replica has. Its bootstrap has read each range from only one replica, and a seed has no bootstrap.
attempts=30
until is_in_ring; do
  attempts=$((attempts - 1))
  [ "$attempts" != 0 ] || failed "the node is not in one ring with the others, or one of them is down"
  sleep 4
done
run_long_nodetool repair --full || failed "the repair has failed, and can be repeated"
