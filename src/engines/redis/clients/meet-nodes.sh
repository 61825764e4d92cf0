# Introduces the members in the other arguments to this node, at their present addresses and at $node_port.
node_port=$1
shift

for pod; do
  address=$(recipient "${member_recipients-}" "$pod") || failed "$pod is no running pod of this database"
  send OK CLUSTER MEET "$address" "$node_port"
  echo "$pod is at $address"
done
