# Reports ready, and waits for a line on the standard input. Then fences the primary, makes it replicate from the candidate with the saved
# credentials, and returns its last GTIDs for `promote-at-gtids.sh`.
source_host=$1 source_port=$2

file=$(credentials_file)
received=$(cat "$file") || failed "the saved replication credentials are missing"
parse_source_options
# An earlier attempt may have started replication.
sql "$stop_replica;"
ready
read -r _ || failed "no request received: the primary keeps its role"

fence
if [ "$family" = mariadb ]; then continue_after_last_gtid; fi
replicate_from "$source_host" "$source_port"
executed=$(sql "$select_executed;")
# Nobody can bypass super_read_only.
if [ "$family" = mariadb ]; then
  require_no_further_writes
  is_fenced=$(has_read_only_default)
  if [ -z "$is_fenced" ]; then failed "the old primary accepts writes of privileged users again: it may have restarted"; fi
fi
ok "executed:$executed"
