# Makes this sentinel fail over the master $master_name without the agreement of others. A failover
# that is already running continues.
master_name=$1

reply=$(cli SENTINEL FAILOVER "$master_name")
case $reply in
  OK | *INPROG*) ok ;;
  *) failed "SENTINEL FAILOVER $master_name: $reply" ;;
esac
