# Removes a node that is down from the ring. The others first copy its ranges among themselves.
line=$(ring_line_of "$1") || failed "the ring is unknown"
case $line in
  '') ;;
  D*) run_long_nodetool removenode "$1" || failed "see \`nodetool removenode status\`" ;;
  *) failed "node $1 is not down" ;;
esac
