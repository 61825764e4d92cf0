# Fails only if the credentials are rejected: the server may use certificates that this script lacks.
case $reply in
  *NOAUTH* | *WRONGPASS* | *'max number of clients'*) failed "$master_host:$master_port rejects a new login with the replication credentials (masterauth): $reply" ;;
esac
ok
