# Gives the new master at $node_host the functions of the other masters, which replicate only within a shard. If their libraries differ,
# the version of this container's node counts. Safe to repeat.
node_host=$1

copy_from() {
  memory=$(cli "$@" INFO memory </dev/null) || again "a master does not respond"
  # Before Redis 7.0, there is no such field.
  case $memory in *number_of_libraries:[1-9]*) ;; *used_memory:*) return 0 ;; *) again "INFO: $memory" ;; esac
  # The client quotes the binary value in the way in which it reads its input.
  libraries=$(cli "$@" --no-raw FUNCTION DUMP </dev/null) || again "a master does not respond"
  case $libraries in *"$newline"* | [!\"]*) failed "FUNCTION DUMP: ${libraries%%"$newline"*}" ;; esac
  reply=$(printf 'FUNCTION RESTORE %s REPLACE\n' "$libraries" | cli -h "$node_host") || again "$node_host does not respond"
  [ "$reply" = OK ] || failed "FUNCTION RESTORE: $reply"
}

nodes=$(cli CLUSTER NODES) || again "the server does not respond"
masters=$(printf '%s\n' "$nodes" | while read -r id _ _ _ _ _ _ _ ranges; do
  if [ -n "$ranges" ]; then echo "$id"; fi
done)
# Any pod can join the cluster bus, so only the pods of the database get the password, and supply code.
for ip in $(for entry in ${member_recipients-}; do echo "${entry#*=}"; done | sort -u); do
  id=$(cli -h "$ip" CLUSTER MYID </dev/null) || again "$ip does not respond"
  case $newline$masters$newline in *"$newline$id$newline"*) copy_from -h "$ip" ;; esac
done
copy_from
ok
