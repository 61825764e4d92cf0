# Runs on the primary after an exchange of volumes.
queue_timeline_or_warn
ok
