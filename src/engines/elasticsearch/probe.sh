# Prints the state of this node; with the argument `cluster`, that of its cluster; with `movability`, which nodes would accept its shards.
# One JSON document per line, each after its key, then `end`. Read-only.
# Requests path $2 and prints the response after the key $1. Anything that is not JSON is dropped.
print_section() {
  body=$(get "$base$2" | tr -d '\r\n')
  case "$body" in '{'* | '['*) printf '%s %s\n' "$1" "$body" ;; esac
}
# Prints what the other nodes say to one shard of each of the first $2 indices on the node $1.
explain_shards() {
  get "$base/_cat/shards?h=state,node,prirep,shard,index" | shorten '^STARTED' | {
    left=$2 seen=' '
    while [ "$left" != 0 ] && read -r state node kind shard index; do
      [ "$state $node" = "STARTED $1" ] || continue
      case $seen in *" $index "*) continue ;; esac
      left=$((left - 1)) seen="$seen$index "
      if [ "$kind" = p ]; then primary=true; else primary=false; fi
      fields=index,current_node.name,node_allocation_decisions.node_name,node_allocation_decisions.deciders
      get "$base/_cluster/allocation/explain?filter_path=$fields" GET \
        "{\"index\":\"$index\",\"shard\":$shard,\"primary\":$primary,\"current_node\":\"$node\"}" </dev/null | lines_like '{*' |
        while IFS= read -r explanation; do printf 'explanation %s\n' "$explanation"; done
    done
  }
}
# Prints why a shard of the last excluded node cannot move. $1 has the settings.
explain_excluded() {
  case $1 in *'.exclude._name":"'*) excluded=${1##*'.exclude._name":"'} ;; *) return 0 ;; esac
  excluded=${excluded%%\"*}
  explain_shards "${excluded##*,}" 1
}
if [ "${1-}" = cluster ]; then
  # The last three ask every node. One that hangs must not cost the other answers.
  read_seconds=$((read_seconds / 5 + 2))
  print_section health /_cluster/health
  [ -n "$body" ] || failed "the master has not responded within ${read_seconds}s"
  health=$body
  print_section settings '/_cluster/settings?flat_settings=true'
  settings=$body
  print_section defaults '/_cluster/settings?flat_settings=true&include_defaults=true&filter_path=defaults.cluster*disk*'
  print_section nodes '/_cat/nodes?format=json&full_id=true&h=id,name,node.role'
  print_section shards '/_cat/shards?format=json&h=index,shard,prirep,state,node'
  case $health in *'"relocating_shards":0,'*) explain_excluded "$settings" || true ;; esac
  print_section disks '/_cat/allocation?format=json&bytes=b&h=node,disk.indices,disk.used,disk.total'
elif [ "${1-}" = movability ]; then
  read_seconds=$((read_seconds / 5 + 2))
  name=$(get "$base/?filter_path=name" | tr -d ' \r\n' | cut -d '"' -f 4)
  # Each is a request to the master. A rule for the whole cluster, such as awareness, shows in any of them.
  explain_shards "$name" 10 || true
else
  printf 'root %s\n' "$root"
  # Available immediately, even without an elected master.
  print_section state '/_cluster/state/master_node,metadata?local=true&filter_path=cluster_uuid,master_node,metadata.cluster_coordination,metadata.indices.*.settings.index.auto_expand_replicas'
  print_section stats '/_nodes/_local/stats/http?filter_path=nodes.*.name,nodes.*.roles,nodes.*.http.current_open'
  print_section bootstrap '/_nodes/_local/settings?filter_path=nodes.*.name,nodes.*.settings.cluster.initial_*_nodes'
fi
echo end
