# Requests a failover to $candidate, which runs here, with the request body $body. The request is
# sent once. The leader in the DCS decides the result: the request stays in the DCS until there is a
# leader, even after the connection has ended.
candidate=$1 body=$2

if [ "$(read_leader)" = "$candidate" ]; then ok; fi
response=$(post /failover "$body")
status=$(printf '%s\n' "$response" | tail -n 1)
check_authorized "$status"
case $status in
  400 | 412) failed "Patroni returned status $status: $(response_text "$response")" ;;
esac
while now=$(date +%s) && [ "$now" -lt "$deadline" ]; do
  current_leader=$(read_leader)
  case $current_leader in
    "$candidate") ok ;;
    '') ;;
    *) failed "the leader is now $current_leader, not $candidate; Patroni returned status $status: $(response_text "$response")" ;;
  esac
  sleep 0.3
done
# The request may still succeed: the plan waits for its result.
ok
