# Reports ready, and promotes this replica once it has the GTIDs that `demote-on-request.sh` returns.
ready
receive
case $received in
  executed:*) received=${received#executed:} ;;
  *) failed "not promoted: the old primary has not confirmed its fence" ;;
esac
catch_up
promote
ok
