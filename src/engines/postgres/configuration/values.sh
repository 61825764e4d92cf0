# Functions that read and set entries. Their values are a JSON object in hexadecimal. A setting has two layers: "auto" is that of
# ALTER SYSTEM, and "file" that of the other files on the volume. A value stays in its layer, so that later edits work as before.
# The files are edited directly: ALTER SYSTEM would quote a list as one element, and rejects the settings of a library that is not loaded.
backup=$dir/kubectl-stateful.configuration
# Continues `tables` with the keys in $1, and the present value of each layer.
layers() {
  printf '%s\n' "\\set keys '$1'"
  tables
  cat <<'END'
, requested AS (
  SELECT unnest(string_to_array(:'keys', ' ')) AS key
), own_line AS (
  SELECT line.*, is_own, 'setting:' || name AS key, CASE path WHEN auto THEN 'auto' ELSE 'file' END AS layer FROM line JOIN file USING (path), server
), present AS (
  SELECT key, layer, path, setting AS value FROM (SELECT DISTINCT ON (key, layer) * FROM own_line ORDER BY key, layer, seqno DESC) AS last WHERE is_own
  UNION ALL SELECT 'rules:' || name, 'file', path, content FROM rules JOIN file USING (path) WHERE is_own
)
END
}
# Prints the values of the keys in $1.
get_values() {
  {
    layers "$1"
    cat <<'END'
SELECT encode(convert_to(jsonb_object_agg(key, (SELECT jsonb_object_agg(layer, value) FROM present WHERE key = requested.key))::text, 'UTF8'), 'hex')
FROM requested;
END
  } | secret_sql
}
# Prints two lines for each file that must change to give the keys in $1 the values $2: its path, and its content for `printf %b`.
changed_files() {
  {
    printf '%s\n' "\\set values '$2'"
    layers "$1"
    cat <<'END'
, wanted AS (
  SELECT key, layer, document -> key ->> layer AS value, document -> key ->> 'auto' AS auto_value
  FROM requested, server, unnest(ARRAY['file', 'auto']) AS layer, CAST(convert_from(decode(:'values', 'hex'), 'UTF8') AS jsonb) AS document
  WHERE key ~ '^(setting|rules):[a-z0-9_.]+$' AND split_part(key, ':', 2) !~ by_member
), change AS (
  SELECT wanted.*, CASE layer WHEN 'auto' THEN auto
    ELSE coalesce(present.path, (SELECT path FROM file WHERE path = current_setting('config_file') AND is_own), auto) END AS path
  FROM wanted LEFT JOIN present USING (key, layer), server WHERE wanted.value IS DISTINCT FROM present.value
), removed AS (
  SELECT own_line.path, sourceline FROM own_line JOIN change USING (key, layer) WHERE is_own
), added AS (
  SELECT path, encode(convert_to(format(E'%s = ''%s''\n', split_part(key, ':', 2),
    replace(replace(replace(value, '\', '\\'), '''', ''''''), E'\n', '\n')), getdatabaseencoding()), 'escape') AS addition
  FROM change, server WHERE key LIKE 'setting:%' AND value IS NOT NULL AND (layer = 'auto' OR path <> auto OR auto_value IS NULL)
), result (path, content) AS (
  SELECT path, concat(
    (SELECT string_agg(one || E'\n', '' ORDER BY number)
      FROM unnest(string_to_array(rtrim(content, E'\n'), E'\n')) WITH ORDINALITY AS lines (one, number)
      WHERE (path, number) NOT IN (TABLE removed)),
    (SELECT string_agg(addition, '') FROM added WHERE path = file.path))
  FROM file WHERE path IN (SELECT path FROM removed UNION SELECT path FROM added)
  UNION ALL
  SELECT present.path, encode(decode(change.value, 'escape'), 'escape') FROM change JOIN present USING (key, layer)
  WHERE key LIKE 'rules:%' AND change.value IS NOT NULL
)
SELECT path || E'\n' || replace(replace(replace(content, '\\', '\134'), '\', '\0'), E'\n', '\n') FROM result;
END
  } | secret_sql
}
# Prints why the server would not accept the keys in $1 as they are in its files now.
problems() {
  {
    layers "$1"
    cat <<'END'
SELECT name || ' is invalid' FROM configured WHERE is_invalid AND ('setting:' || name IN (TABLE requested) OR error LIKE 'unrecognized%')
UNION SELECT format('line %s of %s is invalid', sourceline, sourcefile) FROM pg_file_settings WHERE error = 'syntax error'
UNION SELECT 'pg_hba.conf is invalid' FROM pg_hba_file_rules WHERE error NOT LIKE 'hostssl%' AND 'rules:pg_hba.conf' IN (TABLE requested)
UNION SELECT 'the file of ' || name || ' is missing' FROM reference
  WHERE CASE WHEN name ~ '^ssl.*file$' AND :'keys' ~ 'setting:ssl' THEN (pg_stat_file(path, true)).size IS NULL END;
END
  } | connect -f -
}
# Calls the function $1 for each of $files, with $path and $content.
for_each_file() {
  while IFS= read -r path; do
    IFS= read -r content || content=
    if [ -n "$path" ]; then "$1"; fi
  done <<END
$files
END
}
# The copies have the owner and the mode of the file. A full volume stops the script before any file is replaced.
prepare_file() {
  if [ -L "$path" ]; then failed "$path is a symbolic link: make the members equal by hand"; fi
  if [ ! -e "$path" ]; then
    : >"$path"
    chown_to_server "$path"
  fi
  cp -p "$path" "$path.kubectl-stateful-old"
  cp -p "$path" "$path.kubectl-stateful-new"
  printf %b "$content" >"$path.kubectl-stateful-new"
  sync "$path.kubectl-stateful-new" 2>/dev/null || sync
}
replace_file() { mv "$path.kubectl-stateful-new" "$path"; }
restore_file() { mv "$path.kubectl-stateful-old" "$path"; }
remove_copies() { rm -f "$path.kubectl-stateful-old" "$path.kubectl-stateful-new"; }
# Gives the keys in $1 the values $2 in the files.
set_values() {
  files=$(changed_files "$1" "$2")
  trap 'for_each_file remove_copies' EXIT
  for_each_file prepare_file
  for_each_file replace_file
}
