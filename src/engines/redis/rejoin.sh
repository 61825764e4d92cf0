# Adds a removed node to the cluster of this container's node again. With a $master_id, it becomes a
# replica. Safe to repeat.
node_host=$1 expected_id=$2 master_id=${3-}

node_id=$(cli -h "$node_host" CLUSTER MYID) || again "$node_host does not respond"
if [ "$node_id" != "$expected_id" ]; then failed "the node at $node_host is $node_id, not $expected_id"; fi
meet "$node_host"
if [ -z "$master_id" ]; then ok; fi
master_address=$(cli CLUSTER NODES | values_of "$master_id ")
[ -z "$password" ] || is_own_node "$master_id" "${master_address%% *}" || failed "its master $master_id is no running pod of this database"
# It needs some time to discover its master.
for _ in 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20; do
  reply=$(cli -h "$node_host" CLUSTER REPLICATE "$master_id")
  if [ "$reply" = OK ]; then ok; fi
  sleep 1
done
again "CLUSTER REPLICATE: $reply"
