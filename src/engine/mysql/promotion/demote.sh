# Makes the old primary replicate from the new one. $1 host, $2 port, then variables and their values. Reads the credentials
# and connection options from standard input.
receive
host=$1 source_port=$2
shift 2
if [ -z "$received" ]; then failed "no replication credentials received"; fi
# An earlier attempt may have started replication.
sql "$stop_replica;"
# MariaDB continues after its own last transaction.
if [ "$family" = mariadb ]; then sql "SET GLOBAL gtid_slave_pos = @@GLOBAL.gtid_current_pos;"; fi
set_variables "$@"
sql "$change_source = '$host', $port = $source_port, $received, $gtid; $start_replica;"
# May exist after an interrupted failover.
file=$(credentials_file)
rm -f "$file"
ok
