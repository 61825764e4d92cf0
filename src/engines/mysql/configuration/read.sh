# Prints the variables, accounts, plugins and MEMORY tables of the server, in the format of `Configurator::script`.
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

# The value is that of the running server together with the persisted one, so that a value in memory is no match for a lasting one.
settings="SELECT 'variable', name,
    CASE WHEN state = 'pending' OR $is_doubtful THEN 'volume' WHEN state = 'untracked' THEN 'memory'
      WHEN state = 'reset' THEN 'template' ELSE state END,
    CASE WHEN $is_doubtful OR name REGEXP '^($only_named)\$' OR CHAR_LENGTH(persisted) >= 1024 THEN 'never'
      WHEN state = 'pending' OR $is_read_only THEN 'at-restart' ELSE 'now' END,
    IF(state IN ('pending', 'reset'), 'pending', 'active'),
    LEFT(SHA2(CONCAT_WS(' ', HEX(IF(state = 'pending', persisted, running)), HEX(IF(state = 'volume', running, persisted))), 256), 12)
  FROM $variables;"
case $version in *MariaDB*) ;; *)
  settings="$settings SELECT 'setting', 'any_untracked_SET_GLOBAL', IF($has_all_digests, 'default', 'memory'), 'never', 'active', '';" ;;
esac

# The plugins for copies and replication depend on the role.
plugins="SELECT 'plugin', LOWER(PLUGIN_NAME), IF(HEX(LOWER(PLUGIN_NAME)) IN (SELECT HEX(LOWER(name)) FROM mysql.plugin), 'volume', 'template'),
    'never', 'active', PLUGIN_STATUS FROM information_schema.plugins
  WHERE PLUGIN_LIBRARY IS NOT NULL AND PLUGIN_NAME NOT REGEXP '^(clone|group_replication|rpl_semi_sync_.*)\$';"
case $version in *MariaDB* | 5.*) ;; *)
  plugins="$plugins SELECT 'plugin', SUBSTRING_INDEX(component_urn, '/', -1), 'volume', 'never', 'active', '' FROM mysql.component;" ;;
esac

# Without a data dictionary, the server opens a file to find the engine of each table. Their names alone are cheap.
case $version in *MariaDB* | 5.*) max_tables=2000 ;; *) max_tables=20000 ;; esac
of_users="information_schema.TABLES WHERE TABLE_SCHEMA NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema')"
tables="SELECT COUNT(*) <= $max_tables INTO @are_few FROM (SELECT TABLE_NAME FROM $of_users LIMIT $((max_tables + 1))) AS listed;
  SELECT 'table', CONCAT(TABLE_SCHEMA, '.', TABLE_NAME), 'memory', 'never', 'active', '' FROM $of_users AND @are_few AND ENGINE = 'MEMORY';
  SELECT 'table', 'any_MEMORY_table', 'memory', 'never', 'active', '' FROM DUAL WHERE NOT @are_few;"

ask "$settings $accounts $plugins $tables"
