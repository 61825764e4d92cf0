# Keeps the events that meet the condition $1 from writing to a replica. super_read_only does that itself, and permits no change.
suspend_events_of_replica() {
  if [ "$family" = mysql ]; then can_write='NOT @@super_read_only'; else can_write=TRUE; fi
  alter_events sql "$as_on_replica" "STATUS = 'ENABLED' AND $can_write AND $1"
}
