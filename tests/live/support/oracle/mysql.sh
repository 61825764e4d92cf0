# shellcheck shell=bash
# MySQL and MariaDB for oracle.sh.

# Variables that identify a server, or report the position of its replication.
OWN_VARIABLES='hostname|report_host|server_id|server_uu?id|pid_file|(general_log|slow_query_log|log_slow_query)_file|wsrep_node_name'
OWN_VARIABLES+='|gtid_(executed|purged|owned|binlog_pos|binlog_state|current_pos|slave_pos)'
# A server derives these from max_connections when it starts.
OWN_VARIABLES+='|host_cache_size|thread_cache_size'

query() { MYSQL_PWD=$ADMIN_PASSWORD mysql -BN --default-character-set=utf8mb4 --connect-timeout=10 -u root -h "$1"; }
session() { MYSQL_PWD=$USER_PASSWORD exec mysql -nBN -u store -h "$ROUTE" store; }
write() { echo "INSERT INTO written VALUES ($1); SELECT $1;"; }
numbers() { query "$1" <<<'SELECT n FROM store.written'; }
log_in() { MYSQL_PWD=$USER_PASSWORD mysql --connect-timeout=10 -u "$1" -h "$ROUTE" -e 'SELECT 1'; }
create() { query "$ROUTE" <data; }

configure() { # ROUND
  local lasting=PERSIST
  if command -v mariadbd; then lasting=GLOBAL; fi
  query "$ROUTE" <<SQL
CREATE USER auditor_$1 IDENTIFIED BY '$USER_PASSWORD';
GRANT SELECT (id, total) ON store.orders TO auditor_$1;
CREATE USER contractor_$1 IDENTIFIED BY '$USER_PASSWORD' ACCOUNT LOCK;
SET $lasting max_connections = $((200 + $1)), $lasting time_zone = '+09:00';
SET GLOBAL wait_timeout = $((7200 + $1)), GLOBAL event_scheduler = ON;
ALTER EVENT store.nightly ENABLE;
SQL
}

# CHECKSUM TABLE reads the bits of a FLOAT, but is not reproducible with a JSON column: https://bugs.mysql.com/bug.php?id=87847
checksums() {
  query "$1" <<'SQL' | sed 's/^store\.//'
CHECKSUM TABLE store.places, store.changes;
SELECT 'orders', SUM(CRC32(CONCAT_WS(',', id, note, total, HEX(image), details, flags + 0, state, UNIX_TIMESTAMP(placed)))) FROM store.orders;
SELECT table_name, CRC32(view_definition) FROM information_schema.views WHERE table_schema = 'store';
SELECT routine_name, CRC32(routine_definition) FROM information_schema.routines WHERE routine_schema = 'store';
SELECT trigger_name, CRC32(action_statement) FROM information_schema.triggers WHERE trigger_schema = 'store';
SELECT event_name, CRC32(CONCAT(definer, event_definition)) FROM information_schema.events WHERE event_schema = 'store';
SELECT 'accounts', SUM(CRC32(CONCAT(user, host, HEX(authentication_string)))) FROM mysql.user WHERE user REGEXP '^(store|auditor|contractor)';
SELECT 'grants', SUM(CRC32(CONCAT(user, table_name, column_name, column_priv))) FROM mysql.columns_priv;
SQL
}

describe() { # MEMBER...
  local member primary runs="status = 'ENABLED' AND @@event_scheduler = 'ON'"
  query "$ROUTE" <<<'SHOW GLOBAL VARIABLES' >variables
  grep -vE "^($OWN_VARIABLES)"$'\t' variables | facts setting
  query "$ROUTE" <<<"SELECT 'event', event_name, IF($runs, 'runs', 'does not run') FROM information_schema.events"

  # Only MySQL has super_read_only, which stops events.
  primary=$(awk '$1 == "hostname" {print $2}' variables)
  if grep -q ^super_read_only variables; then runs+=' AND NOT @@super_read_only'; fi
  for member; do
    [ "${member%=*}" != "$primary" ] || continue
    query "${member#*=}" <<<"SELECT 'replica', CONCAT(event_name, ' on ${member%=*}'), 'runs' FROM information_schema.events WHERE $runs" ||
      fact replica "${member%=*}" 'does not respond'
  done
}
