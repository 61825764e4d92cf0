# Makes this sentinel fail over the master $2 without the agreement of others. A failover that is already running continues.
reply=$(cli SENTINEL FAILOVER "$2")
case $reply in
  OK | *INPROG*) ok ;;
  *) failed "SENTINEL FAILOVER $2: $reply" ;;
esac
