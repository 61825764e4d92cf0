# Deletes the binary logs that the server and its connected replicas no longer need, and lists the others.
sql 'PURGE BINARY LOGS BEFORE NOW(); SHOW BINARY LOGS;'
