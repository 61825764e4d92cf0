# Removes the members whose peer URL has the host $1. Their IDs were unknown when the plan was made.
attempt etcdctl --command-timeout=3s member list
for id in $(printf '%s\n' "$output" | lines_like "[0-9a-f]*, *://$1:*" | cut -d , -f 1); do
  attempt etcdctl --command-timeout=3s member remove "$id"
done
ok
