# Makes this server a replica of $2:$3.
expect_ok REPLICAOF "$2" "$3"
rewrite_config
ok
