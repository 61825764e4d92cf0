# Tells the pods of the database from other nodes. The cluster bus has no login, so any pod can join it under any address.
# Prints the IP address of the pod that is the node $1. A member may announce a load balancer.
pod_of_node() {
  for ip in $(for entry in ${member_recipients-}; do echo "${entry#*=}"; done | sort -u); do
    if [ "$(cli -h "$ip" CLUSTER MYID </dev/null)" = "$1" ]; then echo "$ip" && return; fi
  done
  return 1
}
# Whether the node $1, which CLUSTER NODES lists with the address $2, is a running pod of the database.
is_own_node() {
  set -- "$1" "${2%%@*}"
  is_recipient "${member_recipients-}" "${2%:*}" || pod_of_node "$1" >/dev/null
}
