# Disconnects the clients of an old primary. Its read-only default must not stay: the next START SLAVE would inherit it, and fail.
disconnect_repeatedly
reset_read_only_default
ok
