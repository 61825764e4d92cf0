# Reverts `fence.sh`. With a master, first makes this server a replica and disconnects
# its clients.
min_replicas=$1 master_host=${2-} master_port=${3-}

if [ -n "$master_host" ]; then
  expect_ok REPLICAOF "$master_host" "$master_port"
  cli CLIENT KILL TYPE normal SKIPME yes
fi
if [ -z "$config" ]; then
  unpause_clients
  ok
fi
restore_min_replicas "$min_replicas"
if [ -n "$master_host" ]; then save_role; fi
ok
