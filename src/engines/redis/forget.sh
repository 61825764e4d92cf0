# Prints HOST:PORT at which the node $id, which has $announced this address, may get the password.
locate() {
  id=$1 announced=$2
  if [ -z "$password" ]; then echo "$announced" && return; fi
  if ip=$(recipient "${member_recipients-}" "${announced%:*}"); then echo "$ip:${announced##*:}" && return; fi
  if ip=$(pod_of_node "$id"); then echo "$ip:$port" && return; fi
  failed "the node $id at $announced gets no password: it is not a running member of this database"
}
# Makes the nodes at the addresses $2 forget the node $1. Gossip adds it again after a minute, so all must forget it within that time.
forget() {
  for address in $2; do
    reply=$(cli -h "${address%:*}" -p "${address##*:}" CLUSTER FORGET "$1" </dev/null) || again "$address does not respond"
    case $reply in
      OK | *'Unknown node'*) ;;
      *) failed "CLUSTER FORGET failed on $address: $reply" ;;
    esac
  done
}
