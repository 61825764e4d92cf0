# Moves slots between the masters of a cluster, at most $batch in one call.
# A call cannot be interrupted, so it must be short. With little data, the time between the calls counts more.
batch=256
used_bytes=$(cli INFO memory | tr -d '\r' | values_of used_memory:)
if [ "${used_bytes:-0}" -gt 0 ] && [ "$used_bytes" -lt $((256 << 20)) ]; then batch=1024; fi
nodes=$(cli CLUSTER NODES)
# Prints the number of slots of the node $1. They follow the eighth field; one in brackets is being migrated.
count_slots() {
  printf '%s\n' "$nodes" | values_of "$1 " | {
    read -r _ _ _ _ _ _ _ ranges || exit 1
    set -f
    sum=0
    for range in $ranges; do
      case $range in '['*) ;; *) sum=$((sum + ${range#*-} - ${range%-*} + 1)) ;; esac
    done
    echo "$sum"
  }
}
# The tools log in to every node that the cluster lists, at the address that it has announced.
require_own_nodes() {
  printf '%s\n' "$nodes" | while read -r _ address _; do
    address=${address%%@*}
    [ -z "$password" ] || is_recipient "${member_recipients-}" "${address%:*}" || failed "the node at $address is no pod of this database"
  done
}
# Moves $3 slots from the node $1 to the node $2.
move_slots() {
  run_client=''
  output=$(cli --cluster reshard "${host:-127.0.0.1}:$port" --cluster-from "$1" --cluster-to "$2" --cluster-slots "$3" \
    --cluster-pipeline 100 --cluster-yes 2>&1) && return
  code=$?
  # An earlier call has failed within a slot, which blocks all further ones. Without an answer, the tool repairs nothing else.
  case $output in *'slots are open'*) attempt cli --cluster fix "${host:-127.0.0.1}:$port" </dev/null && more 'an open slot was closed' ;; esac
  exit_on_error "$code" "$output"
}
