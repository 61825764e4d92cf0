# Changes what the cluster stores about broker ID: COMMAND ID [ARGUMENT...]. Every command can be repeated.
action=$1 id=$2
is_voter() {
  attempt tool kafka-metadata-quorum describe --replication
  printf '%s\n' "$output" | grep -Eq "^${id}[[:space:]].*(Leader|Follower)"
}
# Writes the reassignment $1 to $plan, without the topics that were deleted since it was planned: the tool would refuse all of it.
write_plan() {
  attempt tool kafka-topics --list
  plan=$(mktemp)
  trap 'rm -f "$plan"' EXIT
  printf '%s\n' "$output" | sed 's/.*/"topic":"&"}/' >"$plan"
  partitions=$(printf '%s\n' "$1" | grep -o '{"partition":[^}]*}' | grep -F -f "$plan" | tr '\n' ,)
  printf '{"partitions":[%s],"version":1}' "${partitions%,}" >"$plan"
}
case $action in
describe)
  attempt tool kafka-topics --describe
  # A result is one line.
  topics=$(printf '%s\n' "$output" | sed -n '/Topic: /p' | tr '\n' '\036')
  ok "$topics"
  ;;
reassign)
  reassignment=$3 throttle=$4
  write_plan "$reassignment"
  if [ -z "$partitions" ]; then ok; fi
  attempt tool kafka-reassign-partitions --reassignment-json-file "$plan" --additional --execute ${throttle:+--throttle "$throttle"}
  ;;
remove-throttle)
  reassignment=$3
  write_plan "$reassignment"
  attempt tool kafka-reassign-partitions --reassignment-json-file "$plan" --verify
  # During a reassignment, the tool succeeds without removing anything.
  case $output in
    *'Clearing topic-level throttles'*) ;;
    *) again "partitions are still being reassigned" ;;
  esac
  ;;
remove-controller)
  directory_id=$3
  if is_voter; then
    attempt tool kafka-metadata-quorum remove-controller --controller-id "$id" --controller-directory-id "$directory_id"
  fi
  ;;
add-controller)
  if is_voter; then ok; fi
  # Only the controller's own configuration has its directory and its listener.
  properties=$(cat "$server_config" && printf '\n%s' "$properties")
  attempt tool kafka-metadata-quorum add-controller
  ;;
unregister)
  output=$(tool kafka-cluster unregister --id "$id" 2>&1) || case $output in
    *BrokerIdNotRegistered*) ;;
    *) exit_on_error $? "$output" ;;
  esac
  ;;
esac
ok
