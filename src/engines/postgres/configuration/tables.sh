# Prints the beginning of a statement about the configuration files, as a restart would read them.
#   by_member   matches the settings that differ by member or role, and the directives that are no settings
#   line        the lines that set all other settings
#   configured  the last line of each
#   reference   the files to which these refer
#   file        all files; one is the member's own if it is on the data volume, and Patroni does not write it
#   rules       pg_hba.conf and pg_ident.conf
# The first query makes the session set pending_restart for the valid values, which tells them from invalid ones.
# Contents are in the escape format of bytea, because a comment may have any encoding.
tables() {
  cat <<'END'
SET jit = off;
SET standard_conforming_strings = on;
SELECT count(*) AS lines FROM pg_file_settings \gset
WITH server AS MATERIALIZED (
  SELECT current_setting('data_directory') || '/' AS dir, current_setting('data_directory') || '/postgresql.auto.conf' AS auto,
    '^((primary|recovery|max_standby|wal_receiver)_\w+|hot_standby\w*|restore_command|archive_cleanup_command|promote_trigger_file'
    '|synchronous_standby_names|synchronized_standby_slots|sync_replication_slots|default_transaction_read_only|cluster_name|port'
    '|listen_addresses|unix_socket_directories|data_directory|(config|hba|ident|external_pid)_file|citus\.local_hostname'
    '|kubectl_stateful\.\w+|include\w*)$' AS by_member
), line AS MATERIALIZED (
  SELECT lower(name) AS name, setting, sourcefile AS path, sourceline, seqno, error FROM pg_file_settings, server WHERE name !~* by_member
), running AS MATERIALIZED (
  SELECT lower(name) AS name, reset_val, unit, vartype, context, source, pending_restart FROM pg_settings, server WHERE name !~* by_member
), configured AS MATERIALIZED (
  SELECT DISTINCT ON (name) line.*, error IS NOT NULL AND pending_restart IS NOT TRUE AS is_invalid
  FROM line LEFT JOIN running USING (name) ORDER BY name, seqno DESC
), next AS MATERIALIZED (
  SELECT name, CASE source WHEN 'command line' THEN reset_val ELSE coalesce(setting, reset_val) END AS value
  FROM running LEFT JOIN configured USING (name) WHERE name ~ '^ssl$|_(file|keyfile|command)$'
), reference AS MATERIALIZED (
  SELECT name, CASE WHEN word LIKE '/%' THEN word ELSE dir || word END AS path
  FROM next, server, substring(value FROM CASE WHEN name ~ 'command$' THEN '^(?:\S*\m(?:ba)?sh +(?=[./]))?(\S*/\S+)' ELSE '^(?:FILE:)?(.+)' END) AS word
  WHERE word IS NOT NULL AND name <> 'ssl' AND (name !~ '^ssl' OR (SELECT value ~* '^(on|t|y|1)' FROM next WHERE name = 'ssl'))
), rules (name, path, view) AS (
  VALUES ('pg_hba.conf', current_setting('hba_file'), 'pg_hba_file_rules'), ('pg_ident.conf', current_setting('ident_file'), 'pg_ident_file_mappings')
), mount AS MATERIALIZED (
  SELECT rtrim(split_part(one, ' ', 2), '/') || '/' AS point
  FROM unnest(string_to_array(encode(pg_read_binary_file('/proc/mounts', 0, 1048576, true), 'escape'), E'\n')) AS one
), located AS MATERIALIZED (
  SELECT path, (SELECT max(point COLLATE "C") FROM mount WHERE starts_with(path || '/', point)) AS point FROM (
    SELECT sourcefile AS path FROM pg_file_settings WHERE name IS NOT NULL UNION SELECT path FROM rules UNION SELECT path FROM reference
    UNION SELECT auto FROM server UNION SELECT current_setting('config_file')) AS paths
), stored AS MATERIALIZED (
  SELECT path, CASE WHEN point = (SELECT point FROM located WHERE path = auto) AND (point <> '/' OR starts_with(path, dir))
    THEN encode(pg_read_binary_file(path, 0, 16777216, true), 'escape') END AS content FROM located, server
), file AS MATERIALIZED (
  SELECT path, content, coalesce(left(content, 200) NOT LIKE '%overwritten by Patroni%', false) AS is_own FROM stored
)
END
}
