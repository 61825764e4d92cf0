# Deletes the backup.
discard_saved_setting configuration
ok
