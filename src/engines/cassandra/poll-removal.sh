# Starts the removal of a node that is down, and succeeds once the ring no longer has it. The server continues without nodetool.
line=$(ring_line_of "$1") || again "the ring is unknown"
case $line in
  '') ok ;;
  DN*) with_timeout 30 run_nodetool removenode "$1" || [ $? = 124 ] || failed ;;
  D*) sleep 20 ;;
  *) failed "node $1 is not down" ;;
esac
line=$(ring_line_of "$1") || again "the ring is unknown"
[ -z "$line" ] || again "the other nodes are copying its ranges"
ok
