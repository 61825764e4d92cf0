# Makes this server a replica of $2:$3.
order REPLICAOF "$2" "$3"
keep
ok
