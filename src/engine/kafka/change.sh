# Changes what the cluster stores about broker ID: COMMAND ID [ARGUMENT]. Every command can be repeated.
action=$1 id=$2
is_voter() {
  attempt tool kafka-metadata-quorum "$bootstrap" describe --replication
  printf '%s\n' "$output" | grep -Eq "^${id}[[:space:]].*(Leader|Follower)"
}
case $action in
reassign)
  plan=$(mktemp)
  trap 'rm -f "$plan"' EXIT
  printf %s "$3" >"$plan"
  attempt tool kafka-reassign-partitions "$bootstrap" --reassignment-json-file "$plan" --additional --execute
  ;;
remove-controller)
  if is_voter; then
    attempt tool kafka-metadata-quorum "$bootstrap" remove-controller --controller-id "$id" --controller-directory-id "$3"
  fi
  ;;
add-controller)
  # Only the controller's own configuration has its directory and its listener.
  for file in /opt/kafka/config/server.properties /opt/bitnami/kafka/config/server.properties /etc/kafka/kafka.properties; do
    if [ -r "$file" ]; then break; fi
  done
  if ! is_voter; then attempt tool kafka-metadata-quorum "$bootstrap" --command-config "$file" add-controller; fi
  ;;
unregister)
  output=$(tool kafka-cluster unregister "$bootstrap" --id "$id" 2>&1) || case $output in
    *BrokerIdNotRegistered*) ;;
    *) exit_on_error $? "$output" ;;
  esac
  ;;
esac
ok
