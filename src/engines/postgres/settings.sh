# Functions to change settings with ALTER SYSTEM. The old values are saved in the data directory, readable only by the server's
# user, so that they can be restored. Statements are not logged: they can contain passwords.
PGOPTIONS='-c statement_timeout=0 -c log_statement=none -c log_min_duration_statement=-1 -c log_min_error_statement=panic -c pgaudit.log=none'
# An ordinary role may have defined operators in schema public, which would run as the superuser.
export PGOPTIONS="$PGOPTIONS -c search_path=pg_catalog -c pg_stat_statements.track=none -c auto_explain.log_min_duration=-1"
connect() { login_psql -v ON_ERROR_STOP=1 "$@"; }
# Runs statements. If the connection is lost (exit code 2), it is unknown what they changed; other errors are those of the server.
sql() {
  code=0
  connect "$@" || code=$?
  case $code in 0) ;; 2) unknown ;; *) failed ;; esac
}
# Like `sql`, for statements on the standard input that may contain a password. PostgreSQL 12 does not have all of these settings.
secret_sql() {
  sql -o /dev/null -c "SELECT set_config(name, '0', false) FROM pg_settings WHERE name IN ('log_statement_sample_rate', 'log_transaction_sample_rate')" -c '\o' -f -
}
read_state() { connect -c "SELECT pg_is_in_recovery() || ' ' || current_setting('data_directory')"; }
if ! state=$(read_state 2>/dev/null); then
  find_login || exit_on_error "$login_code" "$login_errors"
  # The result is on the last line, after warnings.
  state=$(read_state 2>&1) || exit_on_error $? "$state"
  state=$(printf '%s\n' "$state" | tail -n 1)
fi
umask 077
# One query for role and data directory: some scripts run while writes pause.
is_standby=${state%% *}
dir=${state#* }
# The server's user must be able to remove and copy every file in the data directory.
chown_to_server() { chown "$(stat -c %u:%g "$dir/PG_VERSION")" "$1"; }
# Saves the value that ALTER SYSTEM had set for $setting, if any, unless it is saved already.
save_setting() {
  setting=$1
  if [ -e "$dir/kubectl-stateful.$setting" ]; then return; fi
  # Most are not in the file, and then need no session.
  case $(tr '[:upper:]' '[:lower:]' <"$dir/postgresql.auto.conf" || echo "$setting") in *"$setting"*)
    sql -c "SELECT '=' || setting FROM pg_file_settings WHERE name = '$setting' AND sourcefile LIKE '%/postgresql.auto.conf'
      ORDER BY seqno DESC LIMIT 1" ;;
  esac >"$dir/kubectl-stateful.$setting.new"
  chown_to_server "$dir/kubectl-stateful.$setting.new"
  mv "$dir/kubectl-stateful.$setting.new" "$dir/kubectl-stateful.$setting"
}
# Changes settings in one session; names and values alternate.
set_settings() (
  statements=
  while [ "$#" -gt 1 ]; do
    name=$1 value=$2
    export "VALUE_$name=$value"
    statements="$statements\\set value \`printf %s \"\$VALUE_$name\"\`
ALTER SYSTEM SET $name = :'value';
"
    shift 2
  done
  printf %s "$statements" | secret_sql
)
# Prints the connection string $1 with the parameters of $2 instead of those of the same name. Appending them would exceed the
# WAL receiver's limit of 1023 bytes after a dozen switchovers.
rewrite_conninfo() {
  CONNINFO=$1 OVERRIDES=$2 secret_sql <<'END'
\set conninfo `printf %s "$CONNINFO"`
\set overrides `printf %s "$OVERRIDES"`
WITH combined AS (
  SELECT :'conninfo' || ' ' || :'overrides' AS conninfo, $$(\w+)\s*=\s*('(?:[^'\\]|\\.)*'|(?:[^\s'\\]|\\.)(?:[^\s\\]|\\.)*|)$$ AS pattern
), pair AS (
  SELECT found[1] AS name, found[2] AS value, ordinal FROM combined, regexp_matches(conninfo, pattern, 'g') WITH ORDINALITY AS one (found, ordinal)
), last AS (
  SELECT DISTINCT ON (name) name, value, ordinal FROM pair ORDER BY name, ordinal DESC
), merged AS (
  SELECT string_agg(name || '=' || value, ' ' ORDER BY ordinal) AS conninfo FROM last
)
SELECT merged.conninfo FROM combined, merged
WHERE combined.conninfo !~ '://' AND regexp_replace(combined.conninfo, pattern, '', 'g') !~ '\S' AND octet_length(merged.conninfo) < 1024;
END
}
# Restores the saved value of $setting.
restore_setting() {
  setting=$1
  if [ ! -e "$dir/kubectl-stateful.$setting" ]; then return; fi
  saved=$(cat "$dir/kubectl-stateful.$setting")
  if [ -n "$saved" ]; then set_settings "$setting" "${saved#=}"; else sql -c "ALTER SYSTEM RESET $setting"; fi
  rm -f "$dir/kubectl-stateful.$setting"
}
discard_saved_setting() { rm -f "$dir/kubectl-stateful.$1"; }
reload() { sql -c 'SELECT pg_reload_conf()'; }
# Restores the file after `archive/suspend.sh`. The server reads it at the next reload.
restore_archivers() { for archiver in archive_command archive_library; do restore_setting "$archiver"; done; }
