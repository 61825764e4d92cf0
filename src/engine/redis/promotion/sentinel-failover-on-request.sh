# Makes this sentinel fail over the master $2 as soon as standard input has a line.
ready
read -r _ || failed "no request received: the master is kept"
expect_ok SENTINEL FAILOVER "$2"
ok
