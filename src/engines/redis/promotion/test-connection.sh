# Requires that login, and checks that the role of this server can be saved.
case $reply in
  *PONG | *NOPERM*) ;;
  *) failed "cannot connect to $master_host:$master_port with the replication credentials (masterauth): $reply" ;;
esac
save_role
ok
