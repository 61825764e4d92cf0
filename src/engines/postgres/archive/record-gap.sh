# Runs on the primary, and reads the result of `from-standby.sh`.
receive
if [ "$received" = complete ]; then ok; fi
require_received 0-9
update_gaps sql "$received" ''
warn_of_gap
