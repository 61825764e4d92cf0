# Prints the variables, accounts, plugins, foreign servers and tables of the server, in the format of `Configurator::script`.
ask() { printf '%s\n' "$plain_session SET SESSION $limits; $1" | run_client --skip-column-names --default-character-set=utf8mb4; }

# No table shows whether a variable is read-only (error 1238) or only global (1229), but an attempt in this session does.
# Prints the variables that have the error $1 in $errors, as a list for SQL.
names_with_error() {
  printf '%s\n' "$errors" | lines_like "ERROR $1 *" | while IFS=\' read -r _ name _; do printf ", '%s'" "$name"; done
}
errors=
case $version in *MariaDB* | 5.*) ;; *)
  attempts=$(ask "SELECT CONCAT('SET SESSION ', VARIABLE_NAME, ' = NULL;') FROM performance_schema.variables_info
    WHERE VARIABLE_SOURCE = 'PERSISTED' OR (VARIABLE_SOURCE = 'DYNAMIC' AND NOT $has_all_digests)
    UNION SELECT CONCAT('SET SESSION ', VARIABLE_NAME, ' = NULL;') FROM performance_schema.persisted_variables;") || exit
  if [ -n "$attempts" ]; then errors=$(printf '%s\n' "$attempts" | run_client --force 2>&1); fi ;;
esac
is_read_only="name IN (''$(names_with_error 1238))"
# An untracked value may be that of an earlier template, so it is only named if it differs.
is_doubtful="(state = 'untracked' AND name NOT IN (''$(names_with_error 1229)))"

# Variables of a member or a role are not compared, but a restart loses their SET GLOBAL. Positions, actions and the variables
# that only the steps of a plan set are left out.
of_member='server_id|auto_increment_.*|.*(log|query)_file|gtid_(domain_id|ignore_duplicates|pos_auto_engines)'
of_member="$of_member|(init_)?(slave|replica)(_.*)?|replicate_.*|relay_log_(recovery|space_limit)|wsrep_.*|group_replication_.*"
actions='wsrep_(provider_options|on|desync|start_position)|group_replication_(bootstrap_group|force_members)'
is_local="(state = 'memory' AND name REGEXP '^($of_member)\$' AND name NOT REGEXP '^($actions)\$')"
is_of_role="(name LIKE 'rpl_semi_sync_%_enabled' AND running = 'ON')"

# The value is that of the running server together with the persisted one, so that a value in memory is no match for a lasting one.
settings="SELECT CASE WHEN $is_compared THEN 'variable' WHEN $is_of_role THEN 'role' ELSE 'local' END, name,
    CASE WHEN state = 'pending' OR $is_doubtful THEN 'volume' WHEN state = 'untracked' THEN 'memory'
      WHEN state = 'reset' THEN 'template' ELSE state END,
    CASE WHEN NOT $is_compared OR $is_doubtful OR name REGEXP '^($only_named)\$' OR CHAR_LENGTH(persisted) >= 1024 THEN 'never'
      WHEN state = 'pending' OR $is_read_only THEN 'at-restart' ELSE 'now' END,
    IF(state IN ('pending', 'reset'), 'pending', 'active'),
    LEFT(SHA2(CONCAT_WS(' ', HEX(IF(state = 'pending', persisted, running)), HEX(IF(state = 'volume', running, persisted))), 256), 12)
  FROM $every_variable WHERE $is_compared OR $is_of_role OR $is_local;"
case $version in
*MariaDB*)
  # The server records one origin for the sizes of all key caches.
  settings="$settings SELECT DISTINCT 'local', CONCAT('key_cache_', KEY_CACHE_NAME), 'memory', 'never', 'active', ''
    FROM information_schema.key_caches WHERE KEY_CACHE_NAME <> 'default'
      AND EXISTS (SELECT 1 FROM $every_variable WHERE name = 'key_buffer_size' AND state = 'memory');" ;;
*)
  settings="$settings SELECT 'setting', 'any_untracked_SET_GLOBAL', IF($has_all_digests, 'default', 'memory'), 'never', 'active', '';"
  # No table lists the named key caches, so the statement that has created one is the only trace.
  settings="$settings SELECT DISTINCT 'local', 'named_key_caches', 'memory', 'never', 'active', '' FROM $digests
    WHERE DIGEST_TEXT LIKE 'SET %\` . \`key_buffer_size\` =%' AND COUNT_STAR > SUM_ERRORS;" ;;
esac

# The plugins for copies and replication depend on the role.
plugins="SELECT 'plugin', LOWER(PLUGIN_NAME), IF(HEX(LOWER(PLUGIN_NAME)) IN (SELECT HEX(LOWER(name)) FROM mysql.plugin), 'volume', 'template'),
    'never', 'active', PLUGIN_STATUS FROM information_schema.plugins
  WHERE PLUGIN_LIBRARY IS NOT NULL AND PLUGIN_NAME NOT REGEXP '^(clone|group_replication|rpl_semi_sync_.*)\$';"
case $version in *MariaDB* | 5.*) ;; *)
  plugins="$plugins SELECT 'plugin', SUBSTRING_INDEX(component_urn, '/', -1), 'volume', 'never', 'active', '' FROM mysql.component;" ;;
esac

# CREATE SERVER is not written to the binary log.
servers="SELECT 'server', Server_name, 'volume', 'never', 'active',
  CRC32(CONCAT_WS(_binary ',', Host, Db, Username, Password, Port, Socket, Wrapper, Owner)) FROM mysql.servers;"

# Without a data dictionary, the server opens a file to find the engine of each table. Their names alone are cheap.
case $version in *MariaDB* | 5.*) max_tables=2000 ;; *) max_tables=20000 ;; esac
of_users="information_schema.TABLES WHERE TABLE_SCHEMA NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema')"
tables="SELECT COUNT(*) <= $max_tables INTO @are_few FROM (SELECT TABLE_NAME FROM $of_users LIMIT $((max_tables + 1))) AS listed;
  SELECT 'table', CONCAT(TABLE_SCHEMA, '.', TABLE_NAME), 'memory', 'never', 'active', '' FROM $of_users AND @are_few AND ENGINE = 'MEMORY';
  SELECT 'table', 'any_MEMORY_table', 'memory', 'never', 'active', '' FROM DUAL WHERE NOT @are_few;"

# What was created with sql_log_bin = 0 is on one member only. Only a plan compares that. A directory in the data directory is no database.
# If the tables are too many to list, each database gets a checksum of their names.
if [ -z "${estimates_places-}" ]; then
  tables="$tables SELECT 'data', SCHEMA_NAME, 'volume', 'never', 'active', '' FROM information_schema.SCHEMATA
      WHERE SCHEMA_NAME NOT IN ('sys', 'lost+found') AND SCHEMA_NAME NOT LIKE '#mysql50#%' ORDER BY 2 LIMIT 2000;
    SELECT 'data', CONCAT(TABLE_SCHEMA, '.', TABLE_NAME), 'volume', 'never', 'active', '' FROM $of_users AND @are_listed;
    SELECT 'data', CONCAT(TABLE_SCHEMA, ':', COUNT(*), '-tables-', HEX(BIT_XOR(CRC32(TABLE_NAME)))), 'volume', 'never', 'active', ''
      FROM $of_users AND NOT @are_listed GROUP BY TABLE_SCHEMA;"
  tables="SELECT COUNT(*) <= 2000 INTO @are_listed FROM (SELECT TABLE_NAME FROM $of_users LIMIT 2001) AS listed; $tables"
fi

ask "$settings $accounts $plugins $servers $tables"
