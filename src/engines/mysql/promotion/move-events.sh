# Moves the scheduled events from one primary to the next. $scheduler is event_scheduler of the old primary, and the remaining
# arguments are the IDs that `probe.sh` has printed for its enabled events.
action=$1 scheduler=$2
shift 2

ids=$(printf %s "$*" | tr ' ' ,)
is_listed="FIND_IN_SET($event_id, '$ids')"
case $action in
suspend)
  changed=$(sql "SELECT COUNT(*) FROM information_schema.events WHERE STATUS = IF($is_listed, 'DISABLED', 'ENABLED');")
  if [ "$changed" != 0 ]; then failed "the scheduled events have changed since the plan was made"; fi
  alter_events sql "$as_on_replica" "STATUS = 'ENABLED' AND $is_listed"
  # The fence would abort a running event halfway, or not stop it at all.
  session=$(sql "SELECT ID FROM information_schema.processlist
    WHERE COMMAND = 'Connect' AND DB IS NOT NULL AND USER NOT IN ('system user', 'unauthenticated user') LIMIT 1;")
  if [ -n "$session" ]; then again "a scheduled event is still running, in session $session"; fi ;;
resume)
  kill_earlier_scripts
  alter_events sql ENABLE "STATUS LIKE '%SIDE_DISABLED' AND $is_listed" ;;
take-over)
  alter_events sql "$as_on_replica" "STATUS = 'ENABLED' AND NOT $is_listed"
  # The templates of the two members may differ in this.
  own_scheduler=$(sql 'SELECT @@event_scheduler;')
  case $own_scheduler in "$scheduler" | DISABLED) ;; *) sql "SET GLOBAL event_scheduler = $scheduler;" ;; esac
  alter_events sql ENABLE "STATUS <> 'ENABLED' AND $is_listed" ;;
esac
ok
