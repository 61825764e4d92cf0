# Waits until this server has executed all GTIDs read from standard input.
receive
require_received 'A-Za-z0-9_:, -'
gtids=$(printf %s "$received" | tr -d ' ')
# The old primary may not have executed any.
if [ -z "$gtids" ]; then ok; fi
wait_result=$(sql "$wait_for_gtids('$gtids', 30);")
if [ "$wait_result" != 0 ]; then failed "the transactions of the old primary were not applied within 30 s"; fi
ok
