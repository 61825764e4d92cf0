# Moves some slots of the master of this container, whose node ID is $expected_id, to that of the masters in the other arguments which has
# the fewest. Ends with `ok` once it has neither slots nor replicas. No slot is left open between two calls.
expected_id=$1
shift

[ "$(cli CLUSTER MYID)" = "$expected_id" ] || failed "the node in this container is not $expected_id"
left=$(count_slots "$expected_id")
target='' fewest=16384
for id; do
  number=$(count_slots "$id") || failed "the master $id has left the cluster"
  # A master has lost its slots to one of its replicas. `resume` would use the same IDs.
  [ "$number" -gt 0 ] || failed "the node $id has no slots any more: a failover has changed the masters"
  if [ "$number" -lt "$fewest" ]; then target=$id fewest=$number; fi
done

require_own_nodes
if [ "$left" -gt 0 ]; then
  number=$(((16384 + $# - 1) / $# - fewest))
  if [ "$number" -gt "$batch" ] || [ "$number" -le 0 ]; then number=$batch; fi
  if [ "$number" -gt "$left" ]; then number=$left; fi
  move_slots "$expected_id" "$target" "$number"
  more "$((left - number)) slots are left"
fi

# With cluster-allow-replica-migration, they have followed the last slot by themselves.
printf '%s\n' "$nodes" | while read -r _ address _ master _; do
  [ "$master" = "$expected_id" ] || continue
  address=${address%%@*}
  expect_ok -h "${address%:*}" -p "${address##*:}" CLUSTER REPLICATE "$target" </dev/null
done
ok
