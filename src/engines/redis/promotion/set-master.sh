# Makes the configuration file of this server name the master $master_host:$master_port, or none.
# The running server keeps its role.
master_host=${1-} master_port=${2-}

without_master() {
  case ${1%%[[:space:]]*} in [Rr][Ee][Pp][Ll][Ii][Cc][Aa][Oo][Ff] | [Ss][Ll][Aa][Vv][Ee][Oo][Ff]) return 1 ;; esac
}
if find_config; then edit_config without_master "${master_host:+replicaof $master_host $master_port}"; fi
