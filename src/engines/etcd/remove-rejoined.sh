# Removes the members whose peer URL has the host $peer_host. Their IDs were unknown when the plan
# was made.
peer_host=$1

attempt etcdctl --command-timeout=3s member list
for id in $(printf '%s\n' "$output" | lines_like "[0-9a-f]*, *://$peer_host:*" | cut -d , -f 1); do
  attempt etcdctl --command-timeout=3s member remove "$id"
done
ok
