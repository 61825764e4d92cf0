# Moves some slots from the master that has the most to the node at $node_host. Ends with `ok` once that has an equal share.
node_host=$1

node_id=$(cli -h "$node_host" CLUSTER MYID) || again "$node_host does not respond"
# Until then, it rejects the keys of a slot.
case $(cli -h "$node_host" CLUSTER INFO) in *cluster_state:ok*) ;; *) again "$node_host does not know the whole cluster yet" ;; esac
own=$(count_slots "$node_id") || again "the cluster does not list $node_host yet"
others=$(printf '%s\n' "$nodes" | while read -r id _ _ _ _ _ _ _ ranges; do
  if [ -n "$ranges" ] && [ "$id" != "$node_id" ]; then echo "$id"; fi
done)
masters=1 giver='' most=0
for id in $others; do
  masters=$((masters + 1))
  number=$(count_slots "$id")
  if [ "$number" -gt "$most" ]; then giver=$id most=$number; fi
done

share=$((16384 / masters))
left=$((share - own))
if [ "$left" -le 0 ]; then ok; fi
number=$((most - share))
if [ "$number" -gt "$batch" ]; then number=$batch; fi
if [ "$number" -gt "$left" ]; then number=$left; fi
require_own_nodes
move_slots "$giver" "$node_id" "$number"
more "$((left - number)) slots are left"
