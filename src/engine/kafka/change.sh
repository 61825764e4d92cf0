# Changes what the cluster stores about broker ID: COMMAND ID [ARGUMENT]. Every command can be repeated.
action=$1 id=$2
is_voter() {
  attempt tool kafka-metadata-quorum describe --replication
  printf '%s\n' "$output" | grep -Eq "^${id}[[:space:]].*(Leader|Follower)"
}
case $action in
reassign)
  plan=$(mktemp)
  trap 'rm -f "$plan"' EXIT
  printf %s "$3" >"$plan"
  attempt tool kafka-reassign-partitions --reassignment-json-file "$plan" --additional --execute
  ;;
remove-controller)
  if is_voter; then
    attempt tool kafka-metadata-quorum remove-controller --controller-id "$id" --controller-directory-id "$3"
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
