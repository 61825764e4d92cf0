# Restores synchronous_standby_names.
back synchronous_standby_names
reload
ok
