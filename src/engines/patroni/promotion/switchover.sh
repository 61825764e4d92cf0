# Requests a switchover from $1, which runs here, to $2, with the request body $3. The request is sent once. The leader in the DCS
# decides the result: after status 503 the switchover may continue, and 412 may refer to one that was requested before.
if [ "$(read_leader)" = "$2" ]; then ok; fi
require_streaming "$2"
response=$(post /switchover "$3")
status=$(printf '%s\n' "$response" | tail -n 1)
check_authorized "$status"
wait_for_leader "$1" "$2"
case $outcome in
  old) failed "$1 remains the leader; Patroni returned status $status: $(response_text "$response")" ;;
  other) failed "the leader is now $current_leader, neither $1 nor $2; Patroni returned status $status: $(response_text "$response")" ;;
  # Without a leader, the switchover may still succeed: the plan waits for its result.
  *) ok ;;
esac
