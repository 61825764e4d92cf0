# Returns the GTIDs that this server has executed, after checking that none has been added for 0.2 s. If `fence.sh` has used the same
# client, that time has begun there.
first=$(sql "$select_executed;")
second=$(sql "DO SLEEP(0.2 - IF(@fenced_gtids <=> $logged_gtids, LEAST(0.2, TIMESTAMPDIFF(MICROSECOND, @fenced_at, NOW(6)) / 1e6), 0));
  $select_executed;")
if [ "$first" != "$second" ]; then failed "a client that can bypass read_only is still writing"; fi
is_read_only=$(sql 'SELECT @@GLOBAL.read_only;')
case $is_read_only in 0 | OFF) failed "it is writable again" ;; esac
if [ "$family" = mariadb ]; then
  is_fenced=$(has_read_only_default)
  if [ -z "$is_fenced" ]; then failed "it accepts writes of privileged users again: it may have restarted"; fi
fi
ok "$second"
