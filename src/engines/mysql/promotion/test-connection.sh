# Connects to another server with the replication user and password from standard input.
source_host=$1 source_port=$2

receive
require_received '0-9A-Fa-f '
name=$(sql "SELECT UNHEX('${received%% *}');")
MYSQL_PWD=$(sql "SELECT UNHEX('${received#* }');")
if [ -z "$name" ]; then failed "the candidate has no replication credentials"; fi
export MYSQL_PWD
if [ "$family" = mysql ]; then key_option=--get-server-public-key; else key_option=; fi
"$client" --connect-timeout=5 --batch -h "$source_host" -P "$source_port" --user="$name" ${key_option:+"$key_option"} -e 'SELECT 1' || failed
ok
