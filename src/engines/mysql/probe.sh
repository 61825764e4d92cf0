# Prints the home directory of the server process, where it reads option files, unless an argument disables that or overrides
# read_only. The environment of a process is readable by its own user only.
server_home() {
  for process in /proc/[0-9]*; do
    cmdline=$(tr '\0' '\n' 2>/dev/null <"$process/cmdline") || continue
    case "${cmdline%%
*}" in mariadbd | */mariadbd | mysqld | */mysqld) ;; *) continue ;; esac
    for word in $(printf %s "$cmdline" | tr 'A-Z_' 'a-z-'); do
      case $word in --no-defaults* | --defaults-file* | --skip-read-only* | --disable-read-only* | --read-only=0* | --read-only=off*) return ;; esac
    done
    owner=$(stat -c '--reuid=%u --regid=%g' "$process") || continue
    # shellcheck disable=SC2086 # two words
    { cat "$process/environ" || setpriv $owner --clear-groups cat "$process/environ"; } 2>/dev/null |
      tr '\0' '\n' | while IFS='=' read -r name value; do
        case $name:$value in HOME:*[!A-Za-z0-9_./-]*) ;; HOME:*) printf '%s\n' "$value" ;; esac
      done
    return
  done
}
# Prints tables in the client's batch format, each preceded by two lines with its name; the last table is called end.
# The statements depend on the version and on whether the server has a binary log, so these are queried first.
read_server_info() { run_client --skip-column-names -e "SELECT VERSION(); SHOW GLOBAL VARIABLES WHERE Variable_name IN ('log_bin', 'wsrep_on')" 2>&1; }
server_info=$(read_server_info)
code=$?
# 2002: no server listens on the socket. Some servers have none.
case $code$server_info in 1*'ERROR 2002 '*) server_host=127.0.0.1; server_info=$(read_server_info); code=$? ;; esac
case $code$server_info in 1*'ERROR 1045 '*'(using password: NO)'*) no_credentials "$server_info" ;; esac
if [ "$code" -ne 0 ]; then printf '%s\n' "$server_info" >&2; exit "$code"; fi
tab=$(printf '\t')
# Warnings of the client come first.
server_info=$(printf '%s\n' "$server_info" | while IFS= read -r line; do
  case ${is_version-}$line in yes* | [0-9].[0-9]* | [0-9][0-9].[0-9]*) is_version=yes && printf '%s\n' "$line" ;; esac
done)
group="SELECT * FROM performance_schema.replication_group_members; SELECT 'received' AS kubectl_stateful;
  SELECT RECEIVED_TRANSACTION_SET AS gtids FROM performance_schema.replication_connection_status WHERE CHANNEL_NAME = 'group_replication_applier';"
options=
session_settings='SET SESSION max_execution_time = 4000, lock_wait_timeout = 1;'
case $server_info in
*MariaDB*)
  replication='SHOW ALL SLAVES STATUS' replicas='SHOW SLAVE HOSTS' group=
  options="UNION ALL SELECT 'home', '$(server_home)' UNION ALL SELECT 'privileged_users', GROUP_CONCAT(DISTINCT p.USER SEPARATOR ', ')
    FROM information_schema.processlist AS p JOIN information_schema.user_privileges AS u ON INSTR(u.GRANTEE, CONCAT('''', p.USER, '''@')) = 1
    WHERE u.PRIVILEGE_TYPE IN ('SUPER', 'READ_ONLY ADMIN') AND p.HOST <> 'localhost' AND p.COMMAND IN ('Sleep', 'Query', 'Execute')
    AND p.ID <> CONNECTION_ID()"
  session_settings='SET SESSION max_statement_time = 4, lock_wait_timeout = 1;' ;;
5.* | 8.0.[0-9][!0-9]* | 8.0.1[0-9]* | 8.0.2[01]*) replication='SHOW SLAVE STATUS' replicas='SHOW SLAVE HOSTS' ;;
*) replication='SHOW REPLICA STATUS' replicas='SHOW REPLICAS' ;;
esac
case $server_info in *MariaDB* | 5.* | 8.[01].*) binlog='SHOW MASTER STATUS' ;; *) binlog='SHOW BINARY LOG STATUS' ;; esac
# Without these settings, a Galera member without quorum refuses the queries.
case $server_info in *"wsrep_on${tab}ON"*) session_settings="$session_settings SET SESSION wsrep_sync_wait = 0, wsrep_dirty_reads = ON;" ;; esac
case $server_info in *"log_bin${tab}ON"*) logs="SHOW BINARY LOGS; SELECT 'binlog' AS kubectl_stateful; $binlog;" ;; *) logs= ;; esac
# Internal threads of the server are not counted as sessions.
run_client <<SQL
$session_settings
SELECT 'sessions' AS kubectl_stateful;
SELECT CASE WHEN p.COMMAND <> 'Sleep' THEN 'active' WHEN t.trx_id IS NULL THEN 'idle' ELSE 'idle in transaction' END
  AS state, COUNT(*) AS number FROM information_schema.processlist AS p
  LEFT JOIN information_schema.innodb_trx AS t ON t.trx_mysql_thread_id = p.ID
  WHERE p.ID <> CONNECTION_ID() AND p.COMMAND NOT IN ('Connect', 'Daemon') AND p.COMMAND NOT LIKE 'Binlog Dump%'
  AND p.USER NOT IN ('system user', 'event_scheduler', 'unauthenticated user', 'mysql.session') GROUP BY 1;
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
  'wsrep_ready');
SELECT 'variables' AS kubectl_stateful;
SHOW GLOBAL VARIABLES WHERE Variable_name LIKE 'rpl_semi_sync_%_enabled' OR Variable_name LIKE 'rpl_semi_sync_%_count'
  OR Variable_name LIKE 'rpl_semi_sync_%_timeout'
  OR Variable_name IN ('version', 'version_comment', 'port', 'server_id', 'server_uuid', 'read_only', 'super_read_only',
  'log_bin', 'log_slave_updates', 'log_replica_updates', 'gtid_mode', 'gtid_executed', 'gtid_purged',
  'gtid_current_pos', 'gtid_slave_pos', 'gtid_binlog_pos', 'gtid_binlog_state', 'gtid_strict_mode', 'datadir', 'group_replication_group_name',
  'group_replication_single_primary_mode', 'tx_read_only', 'transaction_read_only',
  'persisted_globals_load', 'wsrep_on', 'wsrep_node_name', 'wsrep_cluster_name');
SELECT 'options' AS kubectl_stateful;
SELECT 'events' AS Variable_name, GROUP_CONCAT(EVENT_SCHEMA, '.', EVENT_NAME SEPARATOR ', ') AS Value FROM information_schema.events
  WHERE STATUS <> 'DISABLED' AND @@GLOBAL.event_scheduler = 'ON' $options;
SELECT 'logs' AS kubectl_stateful;
$logs
SELECT 'end' AS kubectl_stateful;
SQL
