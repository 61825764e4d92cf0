# Makes the old primary replicate from the new one. $1 host, $2 port, then variables and their values. Reads the credentials
# and connection options from standard input.
receive
host=$1 number=$2
shift 2
if [ -z "$received" ]; then failed "no replication credentials received"; fi
# An earlier attempt may have started replication.
run "$stop;"
# MariaDB continues after its own last transaction.
if [ "$family" = mariadb ]; then run "SET GLOBAL gtid_slave_pos = @@GLOBAL.gtid_current_pos;"; fi
switch "$@"
run "$change = '$host', $port = $number, $received, $gtid; $start;"
# May exist after an interrupted failover.
file=$(kept)
rm -f "$file"
ok
