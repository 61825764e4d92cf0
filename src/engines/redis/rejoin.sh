# Adds a removed node to the cluster of this container's node again: $2 is its host, $3 its node ID, and $4 the node ID of its
# master, if it becomes a replica. Safe to repeat.
node_id=$(cli -h "$2" CLUSTER MYID) || again "$2 does not respond"
if [ "$node_id" != "$3" ]; then failed "the node at $2 is $node_id, not $3"; fi
local_address=$(cli CLUSTER NODES | while read -r _ address flags _; do case $flags in *myself*) echo "$address" ;; esac; done)
local_address=${local_address%%@*}
expect_ok -h "$2" CLUSTER MEET "${local_address%:*}" "${local_address##*:}"
if [ -z "${4-}" ]; then ok; fi
# It needs some time to discover its master.
for _ in 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20; do
  reply=$(cli -h "$2" CLUSTER REPLICATE "$4")
  if [ "$reply" = OK ]; then ok; fi
  sleep 1
done
again "CLUSTER REPLICATE: $reply"
