# Requests a failover to $1, which runs here, with the request body $2. The request is sent once. The leader in the DCS decides the
# result: the request stays in the DCS until there is a leader, even after the connection has ended.
if [ "$(read_leader)" = "$1" ]; then ok; fi
response=$(post /failover "$2")
status=$(printf '%s\n' "$response" | tail -n 1)
check_authorized "$status"
case $status in
  400 | 412) failed "Patroni returned status $status: $(response_text "$response")" ;;
esac
while now=$(date +%s) && [ "$now" -lt "$deadline" ]; do
  current_leader=$(read_leader)
  case $current_leader in
    "$1") ok ;;
    '') ;;
    *) failed "the leader is now $current_leader, not $1; Patroni returned status $status: $(response_text "$response")" ;;
  esac
  sleep 0.3
done
# The request may still succeed: the plan waits for its result.
ok
