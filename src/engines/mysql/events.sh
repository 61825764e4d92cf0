# Changes the status of scheduled events on one server, without the binary log.
# https://dev.mysql.com/doc/refman/8.4/en/replication-features-invoked.html
case $version in *MariaDB* | 5.* | 8.[01].*) as_on_replica='DISABLE ON SLAVE' ;; *) as_on_replica='DISABLE ON REPLICA' ;; esac
# The ID that `probe.sh` prints for an event.
event_id="LEFT(SHA2(CONCAT(HEX(EVENT_SCHEMA), '.', HEX(EVENT_NAME)), 256), 12)"

# Prints an expression that quotes the value of the expression $1 as an identifier.
as_identifier() { printf %s "CONCAT('\`', REPLACE(CONVERT($1 USING utf8mb4), '\`', '\`\`'), '\`')"; }
# Gives $new_status to the events that meet $condition. The function $run runs statements.
alter_events() {
  run=$1 new_status=$2 condition=$3

  # ALTER EVENT would give an event the user and the character set of this session. A role of MariaDB has no host.
  definer_name=$(as_identifier "LEFT(DEFINER, CHAR_LENGTH(DEFINER) - LOCATE('@', REVERSE(DEFINER)))")
  definer_host="IF(DEFINER LIKE '%@', '', CONCAT('@', $(as_identifier "SUBSTRING_INDEX(DEFINER, '@', -1)")))"
  statements=$("$run" "SET SESSION sql_mode = ''; SELECT CONCAT('SET collation_connection = ''', COLLATION_CONNECTION, ''', character_set_client = ''',
      IF(LENGTH(alteration) = CHAR_LENGTH(alteration), CHARACTER_SET_CLIENT, 'utf8mb4'), '''; ', alteration)
    FROM (SELECT COLLATION_CONNECTION, CHARACTER_SET_CLIENT, CONCAT('ALTER DEFINER = ', $definer_name, $definer_host,
        ' EVENT ', $(as_identifier EVENT_SCHEMA), '.', $(as_identifier EVENT_NAME), ' $new_status;') AS alteration
      FROM information_schema.events WHERE $condition) AS chosen;")
  if [ -z "$statements" ]; then return; fi
  # Users choose these names. In this mode, the client ends a quoted name exactly where the server does.
  "$run" "SET SESSION sql_log_bin = 0, lock_wait_timeout = 10, sql_mode = 'NO_BACKSLASH_ESCAPES';
$statements"
}
