# Adds the node at $node_host to the cluster of this container's node. With the $role `replica`, it follows the master of the database that
# has the fewest replicas. Safe to repeat.
node_host=$1 role=$2

node_id=$(cli -h "$node_host" CLUSTER MYID) || again "$node_host does not respond"
own_line=$(cli -h "$node_host" CLUSTER NODES | values_of "$node_id ")
own_flags=$(printf '%s\n' "$own_line" | cut -d ' ' -f 2)
own_slots=$(printf '%s\n' "$own_line" | cut -d ' ' -f 8-)
nodes=$(cli CLUSTER NODES)
if [ -z "$(printf '%s\n' "$nodes" | values_of "$node_id ")" ]; then
  # With a higher epoch, it would take them from their present masters.
  [ -z "$own_slots" ] || failed "$node_host still has slots of an earlier cluster: it needs an empty volume"
  meet "$node_host"
  again "the cluster does not list $node_host yet"
fi
if [ "$role" = master ]; then ok; fi
# Its template has done that.
case $own_flags in *slave*) ok ;; esac

# A replica sends its password to its master, and takes its data from there.
masters=$(printf '%s\n' "$nodes" | while read -r id address _ _ _ _ _ _ ranges; do
  if [ -n "$ranges" ] && is_own_node "$id" "$address"; then echo "$id"; fi
done)
[ -n "$masters" ] || failed "no master with slots is a running pod of this database"
followed=$(printf '%s\n' "$nodes" | while read -r _ _ _ master _; do echo "$master"; done)
target='' fewest=16384
for id in $masters; do
  number=0
  for master in $followed; do [ "$master" != "$id" ] || number=$((number + 1)); done
  if [ "$number" -lt "$fewest" ]; then target=$id fewest=$number; fi
done
# It needs some time to discover that master.
reply=$(cli -h "$node_host" CLUSTER REPLICATE "$target" 2>&1) || true
[ "$reply" = OK ] || again "CLUSTER REPLICATE: $reply"
ok
