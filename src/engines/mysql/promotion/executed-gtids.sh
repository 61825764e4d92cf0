# Returns the GTIDs that this server has executed, after checking that no new ones are added.
first=$(sql "$select_executed;")
sleep 0.2
second=$(sql "$select_executed;")
if [ "$first" != "$second" ]; then failed "a client that can bypass read_only is still writing"; fi
ok "$second"
