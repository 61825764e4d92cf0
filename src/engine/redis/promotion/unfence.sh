# Restores min-replicas-to-write $2. With host $3 and port $4, first makes this server a replica and disconnects its clients.
if [ "$#" = 4 ]; then
  expect_ok REPLICAOF "$3" "$4"
  cli CLIENT KILL TYPE normal SKIPME yes
fi
expect_ok CONFIG SET min-replicas-to-write "$2"
# A sentinel may have saved the fence in the configuration file.
rewrite_config
ok
