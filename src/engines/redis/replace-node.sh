# Makes the node in the pod $new_pod a replica in the shard of this container's node. First the cluster forgets the nodes whose IDs are
# the other arguments, so that the new one never learns of them. Safe to repeat.
new_pod=$1
shift

# A pod that is not ready may have no DNS name.
node_host=$(recipient "${member_recipients-}" "$new_pod") || again "$new_pod does not run yet"
node_id=$(cli -h "$node_host" CLUSTER MYID) || again "$new_pod does not respond yet"
own_line=$(cli -h "$node_host" CLUSTER NODES | values_of "$node_id ")
[ -n "$own_line" ] || again "$new_pod does not respond yet"
# With a higher epoch, it would take them from their present masters.
[ -z "$(printf '%s\n' "$own_line" | cut -d ' ' -f 8-)" ] || failed "$new_pod has slots of its own"

nodes=$(cli CLUSTER NODES)
old_ids=" $* "
others=$(printf '%s\n' "$nodes" | while read -r id address flags _; do
  case $old_ids in *" $id "*) continue ;; esac
  case $flags in '' | *myself* | *fail* | *noaddr* | *handshake*) continue ;; esac
  locate "$id" "${address%%@*}"
done)
for old_id; do
  [ "$old_id" != "$node_id" ] || failed "$new_pod is still the node $old_id"
  slots=$(printf '%s\n' "$nodes" | values_of "$old_id " | cut -d ' ' -f 8-)
  [ -z "$slots" ] || failed "the node $old_id has slots: $slots"
  forget "$old_id" "$others"
  reply=$(cli CLUSTER FORGET "$old_id")
  case $reply in OK | *'Unknown node'*) ;; *) failed "CLUSTER FORGET: $reply" ;; esac
done

if [ -z "$(printf '%s\n' "$nodes" | values_of "$node_id ")" ]; then
  meet "$node_host"
  again "the cluster does not list $new_pod yet"
fi
# Its template, or an earlier attempt, has done that.
case $(printf '%s\n' "$own_line" | cut -d ' ' -f 2) in *slave*) ok ;; esac

own_id=$(cli CLUSTER MYID)
[ "$(printf '%s\n' "$nodes" | values_of "$own_id " | cut -d ' ' -f 3)" = - ] || failed "this node is no longer a master"
# It needs some time to discover this node.
reply=$(cli -h "$node_host" CLUSTER REPLICATE "$own_id" 2>&1) || true
[ "$reply" = OK ] || again "CLUSTER REPLICATE: $reply"
ok
