# Returns the GTIDs that this server has executed, after checking that no new ones are added.
executed=$(sql "$select_executed;")
require_no_further_writes
ok "$executed"
