# Returns the replication ID of this master. It changes with each promotion, and with each start of a master.
info=$(replication_info)
case $info in *role:master*) ;; *) failed "it is no longer the master" ;; esac
history=$(printf '%s\n' "$info" | values_of master_replid:)
ok "$history"
