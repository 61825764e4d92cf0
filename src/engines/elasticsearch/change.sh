# Sends a change to the local node.
method=$1 path=$2 body=$3

response=$(get "$base$path" "$method" "$body") || true
status=$(printf '%s\n' "$response" | tail -n 1)
text="status $status: $(printf %s "${response%"$status"}")"
case $status in
  2??) ok ;;
  429) again "$text" ;;
  4??) failed "$text" ;;
  # Without a response, or if the master did not respond in time, the change may still be applied.
  *) unknown "$text" ;;
esac
