# Disconnects the clients of an old master.
disconnect() { cli CLIENT KILL TYPE normal SKIPME yes; }
disconnect_repeatedly 1 5
ok
