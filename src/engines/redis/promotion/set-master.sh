# Makes the configuration file of this server name the master $2:$3, or none. The running server keeps its role.
without_master() {
  case ${1%%[[:space:]]*} in [Rr][Ee][Pp][Ll][Ii][Cc][Aa][Oo][Ff] | [Ss][Ll][Aa][Vv][Ee][Oo][Ff]) return 1 ;; esac
}
if find_config; then edit_config without_master "${2:+replicaof $2 $3}"; fi
