# Connects to another server with the replication user and password from standard input. $1 host, $2 port.
receive
require_received '0-9A-Fa-f '
name=$(sql "SELECT UNHEX('${received%% *}');")
MYSQL_PWD=$(sql "SELECT UNHEX('${received#* }');")
if [ -z "$name" ]; then failed "the candidate has no replication credentials"; fi
export MYSQL_PWD
if [ "$family" = mysql ]; then set -- "$1" "$2" --get-server-public-key; fi
host=$1 port=$2
shift 2
"$client" --connect-timeout=5 --batch -h "$host" -P "$port" --user="$name" "$@" -e 'SELECT 1' || failed
ok
