# Sends an empty request. Patroni checks the permission first and the content second: status 400 means that requests are accepted.
response=$(post /switchover '{}')
status=$(printf '%s\n' "$response" | tail -n 1)
check_authorized "$status"
case $status in
  400) ok ;;
  000) again "Patroni does not respond to an empty request" ;;
  *) failed "Patroni returned status $status to an empty request instead of 400: $(response_text "$response")" ;;
esac
