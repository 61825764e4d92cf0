# Disconnects the clients of an old primary. Its read-only default must not stay: the next START SLAVE would inherit it, and fail.
aborted_connects() { sql "SHOW GLOBAL STATUS LIKE 'Aborted_connects';" | cut -f 2; }
is_fenced=$(has_read_only_default)
# Without that default, root can write here again: the Service must have changed on every node.
if [ -n "$is_fenced" ]; then disconnect_repeatedly 3 30 aborted_connects; else disconnect_repeatedly 1 5; fi
reset_read_only_default
ok
