# Prints one JSON document per line, each after its key, then `end`. Read-only.
# Requests path $2 and prints the response after the key $1. Anything that is not JSON is dropped.
print_section() {
  body=$(get "$base$2" | tr -d '\r\n')
  case "$body" in '{'* | '['*) printf '%s %s\n' "$1" "$body" ;; esac
}
printf 'root %s\n' "$root"
# Local state of the node: available immediately, even without an elected master.
print_section state '/_cluster/state/master_node,metadata?local=true&filter_path=cluster_uuid,master_node,metadata.cluster_coordination,metadata.indices.*.settings.index.auto_expand_replicas'
case "$body" in *'"master_node":"'*) master=yes ;; *) master= ;; esac
print_section stats '/_nodes/_local/stats/http?filter_path=nodes.*.name,nodes.*.roles,nodes.*.http.current_open'
# These requests are answered by the master and would block without one.
if [ -n "$master" ]; then
  print_section health /_cluster/health
  print_section nodes '/_cat/nodes?format=json&full_id=true&h=id,name,node.role'
  print_section shards '/_cat/shards?format=json&h=index,shard,prirep,state,node'
  print_section settings '/_cluster/settings?flat_settings=true'
  print_section defaults '/_cluster/settings?flat_settings=true&include_defaults=true&filter_path=defaults.cluster*disk*'
  print_section disks '/_cat/allocation?format=json&bytes=b&h=node,disk.indices,disk.used,disk.total'
fi
echo end
