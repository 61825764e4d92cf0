# Removes a node that is down from the ring. The others first copy its ranges among themselves.
host_id=$1

ring=$(run_nodetool status) || failed "the ring is unknown"
case $(printf '%s\n' "$ring" | lines_like "*$host_id*") in
  '') ;;
  D*) run_nodetool removenode "$host_id" || failed "see \`nodetool removenode status\`" ;;
  *) failed "node $host_id is not down" ;;
esac
