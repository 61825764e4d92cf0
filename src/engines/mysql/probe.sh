# Prints the home directory of the server process, where it reads option files, unless an argument disables that or overrides
# read_only. The environment of a process is readable by its own user only.
server_home() {
  find_server || return
  for word in $(printf %s "$cmdline" | tr 'A-Z_' 'a-z-'); do
    case $word in --no-defaults* | --defaults-file* | --skip-read-only* | --disable-read-only* | --read-only=0* | --read-only=off*) return ;; esac
  done
  owner=$(stat -c '--reuid=%u --regid=%g' "$process") || return
  # shellcheck disable=SC2086 # two words
  { cat "$process/environ" || setpriv $owner --clear-groups cat "$process/environ"; } 2>/dev/null |
    tr '\0' '\n' | while IFS='=' read -r name value; do
      case $name:$value in HOME:*[!A-Za-z0-9_./-]*) ;; HOME:*) printf '%s\n' "$value" ;; esac
    done
}
# Prints tables in the client's batch format, each preceded by two lines with its name; the last table is called end.
# The statements depend on the version and on whether the server has a binary log, so these are queried first.
if ! log_in "SELECT VERSION(); SHOW GLOBAL VARIABLES WHERE Variable_name IN ('datadir', 'log_bin', 'wsrep_on')"; then
  case $reply in *'ERROR 1045 '*'(using password: NO)'* | *'ERROR 1698 '*) no_credentials "$reply" ;; esac
  case $reply in *'Access denied'* | *'Too many connections'* | *'ERROR 3159 '*) login_rejected "$reply" ;; esac
  failed "$reply"
fi
tab=$(printf '\t')
# Warnings of the client come first.
server_info=$(printf '%s\n' "$reply" | while IFS= read -r line; do
  case ${is_version-}$line in yes* | [0-9].[0-9]* | [0-9][0-9].[0-9]*) is_version=yes && printf '%s\n' "$line" ;; esac
done)
group="SELECT * FROM performance_schema.replication_group_members; SELECT 'received' AS kubectl_stateful;
  SELECT RECEIVED_TRANSACTION_SET AS gtids FROM performance_schema.replication_connection_status WHERE CHANNEL_NAME = 'group_replication_applier';"
options=
session_settings="SET SESSION max_execution_time = ${probe_seconds:-4}000, lock_wait_timeout = 1;"
case $server_info in
*MariaDB*)
  replication='SHOW ALL SLAVES STATUS' replicas='SHOW SLAVE HOSTS' group=
  options="SELECT 'home' AS Variable_name, '$(server_home)' AS Value;"
  # All members of a Galera cluster accept writes.
  case $server_info in *"wsrep_on${tab}ON"*) ;; *)
    query_privileged "$server_info"
    options="$find_privileged
${options%;} UNION ALL $privileged;" ;;
  esac
  session_settings="SET SESSION max_statement_time = ${probe_seconds:-4}, lock_wait_timeout = 1;" ;;
5.* | 8.0.[0-9][!0-9]* | 8.0.1[0-9]* | 8.0.2[01]*) replication='SHOW SLAVE STATUS' replicas='SHOW SLAVE HOSTS' ;;
*) replication='SHOW REPLICA STATUS' replicas='SHOW REPLICAS' ;;
esac
# The time now, and that at which the primary of a group committed the last transaction that this member has applied.
case $server_info in *MariaDB* | 5.*) ;; *) group="$group SELECT 'times' AS kubectl_stateful;
  SELECT FLOOR(UNIX_TIMESTAMP(NOW(3)) * 1000) AS now_ms,
  FLOOR(MAX(UNIX_TIMESTAMP(LAST_APPLIED_TRANSACTION_ORIGINAL_COMMIT_TIMESTAMP)) * 1000) AS applied_ms
  FROM performance_schema.replication_applier_status_by_worker WHERE CHANNEL_NAME = 'group_replication_applier';" ;;
esac
case $server_info in *MariaDB* | 5.* | 8.[01].*) binlog='SHOW MASTER STATUS' ;; *) binlog='SHOW BINARY LOG STATUS' ;; esac
# The obstacles to a physical copy. The limit keeps the probe fast; the helper pod checks all tables.
copy=
case $server_info in
*MariaDB*)
  command -v mariadb-backup >/dev/null || command -v mariabackup >/dev/null || copy="SELECT 'lacks_backup' AS Variable_name, 'yes' AS Value;" ;;
5.*) ;;
*)
  copy="SELECT 'not_cloned' AS Variable_name, GROUP_CONCAT(TABLE_SCHEMA, '.', TABLE_NAME SEPARATOR ', ') AS Value
    FROM (SELECT TABLE_SCHEMA, TABLE_NAME, ENGINE FROM information_schema.TABLES
      WHERE TABLE_SCHEMA NOT IN ('mysql', 'information_schema', 'performance_schema') LIMIT 5000) AS listed
    WHERE ENGINE NOT IN ('InnoDB', 'MEMORY', 'BLACKHOLE', 'FEDERATED');" ;;
esac
# An upgrade of MariaDB writes the files of the system tables again, but not that of their database.
case $server_info in *MariaDB*) first_file=mysql/db.opt ;; *) first_file=auto.cnf ;; esac
after_datadir=${server_info#*datadir"$tab"}
data_directory=${after_datadir%%[!A-Za-z0-9_./-]*}
find_older_directory "$data_directory" "$first_file" ibdata1
markers=
for file in "$data_directory"/* "$data_directory"/.*; do
  case ${file##*/} in -* | *[!A-Za-z0-9_.-]* | .kubectl-stateful* | *.err | *.index | *.info | *.log | *.pid) continue ;; esac
  if [ -f "$file" ] && [ ! -s "$file" ]; then markers="$markers ${file##*/}"; fi
done
# Without these settings, a Galera member without quorum refuses the queries.
case $server_info in *"wsrep_on${tab}ON"*) session_settings="$session_settings SET SESSION wsrep_sync_wait = 0, wsrep_dirty_reads = ON;" ;; esac
case $server_info in *"log_bin${tab}ON"*) logs="SHOW BINARY LOGS; SELECT 'binlog' AS kubectl_stateful; $binlog;" ;; *) logs= ;; esac
# Statements may contain data, so only the server reads their text.
is_write="LOWER(CONVERT(LEFT(p.INFO, 300) USING ascii))
  REGEXP '^([[:space:]]|/[*][^*]*[*]/)*(insert|update|delete|replace|load|alter|create|drop|rename|truncate|optimize)'"
# Internal threads of the server are not counted as sessions.
run_client <<SQL
$session_settings
SELECT 'sessions' AS kubectl_stateful;
SELECT CASE WHEN p.COMMAND <> 'Sleep' THEN 'active' WHEN t.trx_id IS NULL THEN 'idle' ELSE 'idle in transaction' END
  AS state, COUNT(*) AS number FROM information_schema.processlist AS p
  LEFT JOIN information_schema.innodb_trx AS t ON t.trx_mysql_thread_id = p.ID
  WHERE p.ID <> CONNECTION_ID() AND p.COMMAND NOT IN ('Connect', 'Daemon') AND p.COMMAND NOT LIKE 'Binlog Dump%'
  AND p.USER NOT IN ('system user', 'event_scheduler', 'unauthenticated user', 'mysql.session') GROUP BY 1;
SELECT 'slow' AS kubectl_stateful;
SELECT p.ID AS id, p.USER AS user, CASE WHEN p.USER = 'system user' THEN 'applier' WHEN p.COMMAND = 'Sleep' THEN 'transaction' ELSE 'write' END AS kind,
  p.TIME AS seconds FROM information_schema.processlist AS p LEFT JOIN information_schema.innodb_trx AS t ON t.trx_mysql_thread_id = p.ID
  WHERE CASE WHEN p.USER = 'system user' THEN p.TIME >= 10 AND p.STATE LIKE 'Waiting for % lock'
    WHEN t.trx_rows_modified >= 1000000 THEN TRUE WHEN p.TIME >= 10 THEN $is_write END ORDER BY p.TIME DESC LIMIT 20;
SELECT 'readers' AS kubectl_stateful;
SELECT USER AS user, HOST AS host, COMMAND AS command FROM information_schema.processlist WHERE COMMAND LIKE 'Binlog Dump%' LIMIT 200;
SELECT 'replication' AS kubectl_stateful;
$replication;
SELECT 'replicas' AS kubectl_stateful;
$replicas;
SELECT 'group' AS kubectl_stateful;
$group
SELECT 'status' AS kubectl_stateful;
SHOW GLOBAL STATUS WHERE Variable_name LIKE 'Rpl_semi_sync_%_status' OR Variable_name LIKE 'Rpl_semi_sync_%_clients'
  OR Variable_name IN ('wsrep_cluster_size', 'wsrep_cluster_state_uuid', 'wsrep_cluster_status', 'wsrep_connected',
  'wsrep_incoming_addresses', 'wsrep_last_committed', 'wsrep_local_recv_queue', 'wsrep_local_state_comment',
  'wsrep_ready', 'Threads_connected');
SELECT 'variables' AS kubectl_stateful;
SHOW GLOBAL VARIABLES WHERE Variable_name LIKE 'rpl_semi_sync_%_enabled' OR Variable_name LIKE 'rpl_semi_sync_%_count'
  OR Variable_name LIKE 'rpl_semi_sync_%_timeout'
  OR Variable_name IN ('version', 'version_comment', 'port', 'server_id', 'server_uuid', 'read_only', 'super_read_only',
  'max_connections', 'innodb_buffer_pool_size',
  'log_bin', 'log_slave_updates', 'log_replica_updates', 'gtid_mode', 'gtid_executed', 'gtid_purged',
  'gtid_current_pos', 'gtid_slave_pos', 'gtid_binlog_pos', 'gtid_binlog_state', 'gtid_strict_mode', 'datadir', 'group_replication_group_name',
  'group_replication_single_primary_mode', 'clone_buffer_size', 'secure_file_priv', 'tx_read_only', 'transaction_read_only',
  'persisted_globals_load', 'event_scheduler', 'wsrep_on', 'wsrep_node_name', 'wsrep_cluster_name');
SELECT 'options' AS kubectl_stateful;
$options
SELECT 'events' AS kubectl_stateful;
SELECT LEFT(SHA2(CONCAT(HEX(EVENT_SCHEMA), '.', HEX(EVENT_NAME)), 256), 12) AS id, CONCAT(EVENT_SCHEMA, '.', EVENT_NAME) AS name,
  STATUS = 'ENABLED' AS is_enabled FROM information_schema.events WHERE STATUS <> 'DISABLED' ORDER BY 2, 1;
SELECT 'directory' AS kubectl_stateful;
SELECT 'older' AS Variable_name, '$older_directory' AS Value UNION ALL SELECT 'markers', '$markers';
SELECT 'copy' AS kubectl_stateful;
$copy
SELECT 'logs' AS kubectl_stateful;
$logs
SELECT 'end' AS kubectl_stateful;
SQL
