# Requests a switchover from $old_leader, which runs here, to $candidate, with the request body
# $body. The request is sent once. The leader in the DCS decides the result: after status 503 the
# switchover may continue, and 412 may refer to one that was requested before.
old_leader=$1 candidate=$2 body=$3

if [ "$(read_leader)" = "$candidate" ]; then ok; fi
require_streaming "$candidate"
response=$(post /switchover "$body")
status=$(printf '%s\n' "$response" | tail -n 1)
check_authorized "$status"
wait_for_leader "$old_leader" "$candidate"
case $outcome in
  old) failed "$old_leader remains the leader; Patroni returned status $status: $(response_text "$response")" ;;
  other) failed "the leader is now $current_leader, neither $old_leader nor $candidate; Patroni returned status $status: $(response_text "$response")" ;;
  # Without a leader, the switchover may still succeed: the plan waits for its result.
  *) ok ;;
esac
