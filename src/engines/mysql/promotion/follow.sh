# Makes a replica connect again. If `park.sh` has stopped it, it continues with the file on the standard input.
receive
require_received 'A-Za-z0-9_.-'
keep_replica_read_only
stop_at_position
case $file in kubectl-stateful.*) set_position "$received" 4 ;; esac
sql "$start_replica;"
finish_attaching
