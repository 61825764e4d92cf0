# Connects to another server with the output of `credentials.sh` from standard input.
source_host=$1 source_port=$2

receive
require_received 'A-Za-z0-9_=. '
fields=$received
has_account || failed "the candidate has no replication credentials"
if log_in_as_replica "$source_host" "$source_port"; then ok; fi
printf '%s\n' "$reply"
failed
