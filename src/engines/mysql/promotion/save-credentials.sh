# Saves the replication credentials from standard input in the data directory, where the replica itself had stored them.
receive
if [ -z "$received" ]; then failed "no replication credentials found"; fi
require_received 'A-Za-z0-9_=. '
file=$(credentials_file)
umask 077
printf '%s\n' "$received" >"$file"
ok
