# Gives the $node of Citus in the database $login_database the present address of its $pod.
login_database=$1 node=$2 pod=$3

address=$(recipient "${worker_recipients-}" "$pod") || failed "$pod is no running pod of this Citus cluster"
updated=$(sql -c "SELECT nodeid, pg_catalog.citus_update_node(nodeid, '$address', nodeport) FROM pg_catalog.pg_dist_node WHERE nodeid = $node") || exit
[ -n "$updated" ] || failed "pg_dist_node has no node $node"
echo "node $node is at $address"
