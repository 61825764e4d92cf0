# Requires that login, and checks that the configuration of this server can be saved.
case $reply in
  *PONG | *NOPERM*) ;;
  *) failed "cannot connect to $master_host:$master_port with the replication credentials (masterauth): $reply" ;;
esac
rewrite_config
ok
