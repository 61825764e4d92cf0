# Prints the entries of the configuration, with hashes in place of the values.
# - A value may name its own pod, so the ordinals of members are not compared.
# - A pending limit of the primary is not carried: a standby whose limit is lower than that of its primary stops.
# - Certificates belong to their member. Without them, the settings of TLS would keep another member from starting.
# - Some start scripts append the same access rule again and again.
# - An included file outside the volume belongs to the template, but a directive on the volume does not. No view lists directives.
# - Local settings are those of a member or role on the volume, without the ones that a promotion sets or checks itself.
entries() {
  tables
  cat <<'END'
, edited AS MATERIALIZED (
  SELECT path FROM (SELECT path FROM line UNION SELECT path FROM rules) AS paths
  WHERE (pg_stat_file(path, true)).modification > pg_conf_load_time()
), setting AS (
  SELECT name, setting, is_own, is_invalid, context, source, CASE
    WHEN source = 'command line' THEN false
    WHEN pending_restart OR is_invalid OR setting IS NULL THEN true
    WHEN context = 'postmaster' OR path NOT IN (TABLE edited) OR source NOT IN ('default', 'configuration file') THEN false
    WHEN source IS NULL THEN setting IS DISTINCT FROM current_setting(name, true)
    WHEN lower(setting) IN (lower(reset_val), lower(current_setting(name))) THEN false
    WHEN reset_val IN ('on', 'off') THEN setting !~* CASE reset_val WHEN 'on' THEN '^(t|true|y|yes|1)$' ELSE '^(f|false|n|no|0)$' END
    WHEN vartype NOT IN ('integer', 'real') THEN true
    WHEN setting ~ '^-?\d+(\.\d+)?$' THEN setting::numeric <> reset_val::numeric
    WHEN unit ~ 'B$' AND setting ~ '^\d+ *[kMGT]B$' THEN
      abs(pg_size_bytes(setting) / CASE unit WHEN 'B' THEN 1.0 ELSE pg_size_bytes(regexp_replace(unit, '^(?=\D)', '1')) END - reset_val::numeric) >= 1
    WHEN unit ~ '(s|min)$' AND setting ~ '^\d{1,9} *(ms|s|min|h|d)$' THEN setting::interval <> (reset_val || unit)::interval
    ELSE true END AS is_pending
  FROM configured JOIN file USING (path) FULL JOIN running USING (name)
  WHERE setting IS NOT NULL OR source IN ('configuration file', 'command line')
), rule_text AS (
  SELECT rules.*, is_own, (SELECT coalesce(string_agg(rule, E'\n' ORDER BY first), '') FROM (
    SELECT btrim(regexp_replace(regexp_replace(one, '^([^"#]*)#.*', '\1'), '\s+', ' ', 'g')) AS rule, min(number) AS first
    FROM unnest(string_to_array(encode(pg_read_binary_file(path, 0, 16777216, true), 'escape'), E'\n')) WITH ORDINALITY AS lines (one, number)
    WHERE one NOT LIKE '#%' GROUP BY 1) AS distinct_rules WHERE rule <> '') AS body
  FROM rules JOIN file USING (path)
), included AS (
  WITH RECURSIVE target (path, is_directory, is_own) AS (
    SELECT path COLLATE "C", false, true FROM file, server WHERE is_own AND path IN (auto, current_setting('config_file'))
    UNION
    SELECT resolved, lower(directive[1]) = '_dir', starts_with(resolved || '/', root) AND resolved !~ '/\.\./' AND NOT EXISTS (
      SELECT FROM mount WHERE length(point) > length(root) AND (starts_with(resolved || '/', point) OR starts_with(point, resolved || '/')))
    FROM target,
      (SELECT CASE point WHEN '/' THEN dir ELSE point END AS root FROM located, server WHERE path = auto) AS volume,
      unnest(CASE WHEN NOT is_own THEN NULL WHEN NOT is_directory THEN ARRAY[path] ELSE ARRAY(
        SELECT path || '/' || one FROM pg_ls_dir(path, true, false) AS one WHERE one ~ '^[^.].*\.conf$') END) AS parent,
      regexp_matches(CASE WHEN NOT (pg_stat_file(parent, true)).isdir THEN encode(pg_read_binary_file(parent, 0, 16777216, true), 'escape') END,
        $$^[ \t]*include(_dir|_if_exists|)\M[ \t=]*('[^']+'|[^\s#'=]+)$$, 'gin') AS directive,
      btrim(directive[2], '''') AS word,
      concat(CASE WHEN word NOT LIKE '/%' THEN substring(parent FROM '^.*/') END, word) AS absolute,
      regexp_replace(regexp_replace(absolute, '/\.?(?=/|$)', '', 'g'), '/[^/.][^/]*/\.\.(?=/|$)', '', 'g') AS resolved
  )
  SELECT DISTINCT regexp_replace(path, '\m' || :'statefulset' || '-\d+\M', 'MEMBER', 'g') AS path FROM target WHERE NOT is_own
), local_line AS (
  SELECT lower(name) AS name, setting, seqno, is_own FROM pg_file_settings JOIN file ON path = sourcefile, server
  WHERE name ~* by_member
    AND name !~* '^(primary_|recovery_target|synchronous_standby_names|synchronized_standby_slots|default_transaction_read_only|kubectl_stateful|include)'
), entry (kind, name, is_own, applies, is_pending, value) AS (
  SELECT 'setting', name, is_own AND source IS DISTINCT FROM 'command line', CASE
    WHEN source = 'command line' OR is_invalid THEN 'never'
    WHEN is_pending AND NOT pg_is_in_recovery()
      AND name ~ '^max_(connections|locks_per_transaction|prepared_transactions|wal_senders|worker_processes)$' THEN 'never'
    WHEN name ~ '^ssl($|_.*file$)' AND EXISTS (SELECT FROM reference JOIN file USING (path) WHERE name ~ '^ssl' AND is_own) THEN 'never'
    WHEN context = 'postmaster' THEN 'at-restart' ELSE 'now' END,
    is_pending, regexp_replace('=' || setting, '\m' || :'statefulset' || '-\d+\M', '(member)', 'g')
  FROM setting
  UNION ALL
  SELECT 'setting', 'syntax-error', false, 'never', true, '' WHERE EXISTS (SELECT FROM pg_file_settings WHERE error = 'syntax error')
  UNION ALL
  SELECT 'rules', name, is_own, CASE WHEN NOT is_own OR has_includes
      OR name = 'pg_hba.conf' AND EXISTS (SELECT FROM pg_hba_file_rules WHERE error NOT LIKE 'hostssl%') THEN 'never' ELSE 'now' END,
    path IN (TABLE edited), body || CASE WHEN has_includes AND to_regclass(view) IS NOT NULL THEN
      query_to_xml(format($$SELECT to_jsonb(one) - 'line_number' FROM %I AS one$$, view), true, true, '')::text ELSE '' END
  FROM rule_text, LATERAL (SELECT body ~ '(?n)^include|[ ,]@' AS has_includes) AS syntax
  UNION ALL
  SELECT 'file', name, true, 'never', false, CASE WHEN name !~ '^ssl_(cert|key)|^krb' THEN content END
  FROM reference JOIN file USING (path) WHERE is_own
  UNION ALL
  SELECT 'include', substring(path FROM '[^/\t]*$'), true, 'never', false, string_agg(path, ' ' ORDER BY path) FROM included GROUP BY 2
  UNION ALL
  SELECT 'local', name, true, 'never', false, (array_agg(local_line.setting ORDER BY seqno DESC) FILTER (WHERE is_own))[1]
  FROM local_line LEFT JOIN pg_settings USING (name) GROUP BY name HAVING bool_or(is_own) AND bool_or(local_line.setting IS DISTINCT FROM boot_val)
)
SELECT concat_ws(E'\t', kind, name, CASE WHEN is_own THEN 'volume' ELSE 'template' END, applies,
  CASE WHEN is_pending THEN 'pending' ELSE 'active' END, encode(sha256(convert_to(coalesce(value, ''), getdatabaseencoding())), 'hex'))
FROM entry;
END
}
read -r pod </proc/sys/kernel/hostname
pod=${pod%%.*}
# A plan waits for this query for up to 20 s.
read_entries() {
  entries | login_psql -v ON_ERROR_STOP=1 -v "statefulset=${pod%-*}" -c 'SET statement_timeout = 18000' -f -
}
read_entries || { [ $? = 2 ] && find_login && read_entries; }
