# The global variables of the server with this $version, and where their values come from.

# These are not compared. They identify a member, ...
ignored='server_(id|uu?id)|hostname|report_.*|(.*_)?(address|port|socket)|pid_file|.*(log|query)_file|auto_increment_.*'
ignored="$ignored|log_bin(_basename|_index)?|(innodb_)?version(_comment|_compile_.*)?"
# ... belong to its role, which the steps of a promotion or a group set, ...
ignored="$ignored|(super_|tx_|transaction_)?read_only|offline_mode|rpl_semi_sync_.*_enabled|wsrep_.*|group_replication_.*"
ignored="$ignored|(sql_|skip_|init_)?(slave|replica)(_.*)?|replicate_.*|relay_log.*"
ignored="$ignored|gtid_(executed|purged|owned|.*_pos|binlog_state|domain_id|ignore_duplicates|pos_auto_engines)"
# ... start or prepare a single action, or are chosen by each session.
ignored="$ignored|innodb_(.*_now|.*_abort|monitor_.*|ft_aux_table|fast_shutdown|max_purge_lag_wait)|clone_.*|debug.*"
ignored="$ignored|(character_set|collation)_(client|connection|results|database)"
is_compared="(name NOT REGEXP '^($ignored)\$' OR name IN ('wsrep_sync_wait', 'group_replication_consistency'))"

# A wrong path or certificate keeps a server from starting. A plan relies on the others, or they cannot change during replication.
only_named='.*(_file|dir|_directory|_directories|_path)|(admin_|mysqlx_)?(ssl|tls)_.*|keyring_.*|log_error(_services)?|.*_encrypt(ion)?'
only_named="$only_named|rpl_semi_sync_.*_count|gtid_mode|enforce_gtid_consistency|log_(slave|replica)_updates"
case $version in *MariaDB* | 5.*) ;; *) only_named="$only_named|binlog_format" ;; esac

# MySQL 5.7 does not record the source of a value. Later versions report DYNAMIC also after a SET SESSION, which most drivers
# send. So the digests of the SET statements since the start decide, unless they are disabled or their table is full.
# https://dev.mysql.com/doc/refman/8.4/en/performance-schema-statement-digests.html
digests=performance_schema.events_statements_summary_by_digest
has_all_digests="(SELECT COALESCE(SUM(DIGEST_TEXT LIKE 'SET %') > 0 AND SUM(DIGEST IS NULL) = 0, FALSE) FROM $digests)"
set_statements="SELECT words, MAX(LAST_SEEN) AS seen, CASE WHEN words REGEXP '(^set|,) (@@ ?)?(global|persist) ' THEN 'global'
    WHEN words LIKE '%persist_only %' THEN 'file' ELSE 'session' END AS target
  FROM (SELECT LAST_SEEN, REPLACE(REPLACE(REPLACE(REPLACE(LOWER(CONVERT(DIGEST_TEXT USING ascii)), '\`', ''), '@@', '@@ '), ' . ', ' '),
    'transaction isolation', 'transaction_isolation') AS words FROM $digests WHERE DIGEST_TEXT LIKE 'SET %' AND COUNT_STAR > SUM_ERRORS) AS d
  GROUP BY words"

# Prints the query for MySQL. Its arguments are the columns source and persisted, the joins that they need, and the
# state of a variable that no statement mentions.
variables_of_mysql() {
  columns=$1 joins=$2 unmentioned=$3

  printf %s "SELECT name, running, persisted, CASE
      WHEN HEX(persisted) = HEX(running) THEN 'volume'
      WHEN persisted IS NOT NULL AND in_file > COALESCE(globally, '2000-01-01') THEN 'pending'
      WHEN source = 'PERSISTED' THEN IF(persisted IS NULL, 'reset', 'volume')
      WHEN source <> 'DYNAMIC' AND persisted IS NOT NULL THEN 'pending'
      WHEN source <> 'DYNAMIC' THEN IF(source = 'COMPILED', 'default', 'template')
      WHEN globally IS NOT NULL THEN 'memory'
      WHEN NOT $has_all_digests THEN 'untracked'
      WHEN in_session IS NULL THEN '$unmentioned'
      ELSE IF(persisted IS NULL, 'template', 'volume') END AS state
    FROM (SELECT name, MAX(running) AS running, MAX(persisted) AS persisted, MAX(source) AS source,
        MAX(IF(target = 'global', seen, NULL)) AS globally, MAX(IF(target = 'file', seen, NULL)) AS in_file,
        MAX(IF(target = 'session', seen, NULL)) AS in_session
      FROM (SELECT CONVERT(g.VARIABLE_NAME USING ascii) AS name, g.VARIABLE_VALUE AS running, $columns
        FROM performance_schema.global_variables AS g $joins LIMIT 10000) AS listed
      LEFT JOIN ($set_statements) AS statements ON LOCATE(CONCAT(' ', REPLACE(name, '.', ' '), ' '), words) GROUP BY name) AS traced"
}
# The columns of $variables are name, running, persisted and state. The state is a place of the plugin, or one of these:
#   pending    SET PERSIST_ONLY has stored another value
#   reset      RESET PERSIST has removed the value with which the server has started
#   untracked  it is unknown whether SET GLOBAL has changed it
case $version in
*MariaDB*)
  variables="SELECT LOWER(VARIABLE_NAME) AS name, GLOBAL_VALUE AS running, NULL AS persisted,
      CASE GLOBAL_VALUE_ORIGIN WHEN 'SQL' THEN 'memory' WHEN 'COMPILE-TIME' THEN 'default' ELSE 'template' END AS state
    FROM information_schema.system_variables WHERE VARIABLE_SCOPE <> 'SESSION ONLY'" ;;
5.*) variables=$(variables_of_mysql "'DYNAMIC' AS source, CAST(NULL AS CHAR) AS persisted" '' template) ;;
*)
  # The server itself sets some variables in its own sessions. With a limit, each table is read only once.
  variables=$(variables_of_mysql "IF(VARIABLE_SOURCE = 'DYNAMIC' AND COALESCE(SET_USER, '') IN ('', 'mysql.session', 'skip-grants user'),
      'SERVER', VARIABLE_SOURCE) AS source, IF(@@persisted_globals_load, p.VARIABLE_VALUE, NULL) AS persisted" \
    'LEFT JOIN (SELECT * FROM performance_schema.variables_info LIMIT 10000) AS i USING (VARIABLE_NAME)
      LEFT JOIN (SELECT * FROM performance_schema.persisted_variables LIMIT 10000) AS p USING (VARIABLE_NAME)' memory) ;;
esac
every_variable="($variables) AS every_variable"
variables="(SELECT * FROM $every_variable WHERE $is_compared) AS compared"
# These defaults of a server would change the meaning or the result of a query.
plain_session="SET SESSION sql_mode = '', sql_select_limit = 1000000, sql_big_selects = ON, lock_wait_timeout = 1;"
