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
# Prints HOST:PORT at which the node $id, which has $announced this address, may get the password.
locate() {
  id=$1 announced=$2
  if [ -z "$password" ]; then echo "$announced" && return; fi
  if ip=$(recipient "${member_recipients-}" "${announced%:*}"); then echo "$ip:${announced##*:}" && return; fi
  if ip=$(pod_of_node "$id"); then echo "$ip:$port" && return; fi
  failed "the node $id at $announced gets no password: it is not a running member of this database"
}
addresses=$(printf '%s\n' "$nodes" | while read -r id address flags _; do
  case $flags in '' | *myself* | *noaddr* | *handshake*) continue ;; esac
  locate "$id" "${address%%@*}"
done)
for address in $addresses; do
  # Gossip adds a forgotten node again after a minute, so all others must forget it within that time.
  reply=$(cli -h "${address%:*}" -p "${address##*:}" CLUSTER FORGET "$node_id" </dev/null) || again "$address does not respond"
  case $reply in
    OK | *'Unknown node'*) ;;
    *) failed "CLUSTER FORGET failed on $address: $reply" ;;
  esac
done
# CLUSTER RESET empties a replica, and fails on a master with keys. FLUSHALL clears the volume as well: a node that starts with
# old keys claims their slots, and would do so in the cluster when it is added again.
expect_ok CLUSTER RESET SOFT
expect_ok FLUSHALL
ok
