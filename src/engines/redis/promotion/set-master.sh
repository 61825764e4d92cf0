# Makes the configuration file of this server name the master $master_host:$master_port, or none.
# The running server keeps its role.
master_host=${1-} master_port=${2-}

if find_config; then edit_config names_no_master "${master_host:+replicaof $master_host $master_port}"; fi
