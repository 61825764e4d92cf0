# Removes the node of this container from its cluster: all other nodes forget it, and then it
# forgets them. $expected_id is its node ID. Safe to repeat.
expected_id=$1

node_id=$(cli CLUSTER MYID)
if [ "$node_id" != "$expected_id" ]; then failed "the node in this container is $node_id, not $expected_id"; fi
nodes=$(cli CLUSTER NODES)
# A failover may have promoted it since the last check. Slots follow the eighth field.
printf '%s\n' "$nodes" | while read -r _ _ flags _ _ _ _ _ slots; do
  case $flags in *myself*) [ -z "$slots" ] || failed "the node has slots: $slots" ;; esac
done
others=$(printf '%s\n' "$nodes" | while read -r id address flags _; do
  case $flags in '' | *myself* | *noaddr* | *handshake*) continue ;; esac
  locate "$id" "${address%%@*}"
done)
forget "$node_id" "$others"
# CLUSTER RESET empties a replica, and fails on a master with keys. FLUSHALL clears the volume as well: a node that starts with
# old keys claims their slots, and would do so in the cluster when it is added again.
expect_ok CLUSTER RESET SOFT
expect_ok FLUSHALL
ok
