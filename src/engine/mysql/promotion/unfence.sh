# Makes the old primary writable again.
remove_read_only_option
sql "$stop_replica; $set_writable;"
ok
