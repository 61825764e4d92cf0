# Introduces the node at $1 to the cluster of this container's node, through a member to which that is connected. The address in its own
# line is the last resort: it stays that of an earlier pod, and may belong to another cluster by now.
meet() {
  listed=$(cli CLUSTER NODES)
  member_address=$(printf '%s\n' "$listed" | while read -r id address flags _ _ _ _ link _; do
    case $flags:$link in *myself* | *fail* | *handshake*) ;; *:connected) if is_own_node "$id" "$address"; then echo "$address" && break; fi ;; esac
  done)
  if [ -z "$member_address" ]; then
    member_address=$(printf '%s\n' "$listed" | while read -r _ address flags _; do case $flags in *myself*) echo "$address" ;; esac; done)
  fi
  member_address=${member_address%%@*}
  expect_ok -h "$1" CLUSTER MEET "${member_address%:*}" "${member_address##*:}"
}
