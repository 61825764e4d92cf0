# Returns the primary_conninfo for a standby of this new primary, based on this server's previous
# primary_conninfo. The checkpoint is for pg_rewind, which reads the source server's latest
# checkpoint. The second word tells whether PGDATA names the data directory. If pg_wal is a link, its
# target is the third.
primary_host=$1 primary_port=$2 standby_name=$3

quote() { VALUE=$1 secret_sql <<'END'
\set value `printf %s "$VALUE"`
SELECT '''' || regexp_replace(:'value', '([''\\])', '\\\1', 'g') || '''';
END
}
# Sets $secret to the password that the connection string $1 gets from its password file, if any.
read_password_file() {
  secret=
  take_parameter password "$1" && [ -z "$parameter" ] || return 0
  take_parameter host "$1" && login_host=$parameter
  take_parameter user "$1" && login_user=$parameter
  take_parameter passfile "$1" && [ -r "$parameter" ] || return 0
  # shellcheck disable=SC2162 # that file escapes with backslashes too
  while IFS=: read entry_host _ entry_database entry_user entry_password || [ -n "$entry_host" ]; do
    case $entry_host in "$login_host" | '*') ;; *) continue ;; esac
    case $entry_database in replication | '*') ;; *) continue ;; esac
    case $entry_user in "$login_user" | '*') secret=$entry_password && return ;; esac
  done <"$parameter"
}

sql -c CHECKPOINT
current=$(sql -c 'SHOW primary_conninfo')
# A server that has never been a standby has none, and neither has one whose template sets it for standbys only.
if [ -z "$current" ]; then
  name=$(env_or_file POSTGRES_REPLICATION_USER POSTGRESQL_REPLICATION_USER REPLICATION_USER)
  secret=$(env_or_file POSTGRES_REPLICATION_PASSWORD POSTGRESQL_REPLICATION_PASSWORD REPLICATION_PASSWORD)
  # Many templates have the name only in a script.
  if [ -z "$name" ] && [ -n "$secret" ]; then
    name=$(sql -c 'SELECT min(rolname) FROM pg_roles WHERE rolreplication AND rolcanlogin AND NOT rolsuper HAVING count(*) = 1')
  fi
  if [ -z "$name" ]; then name=$user secret=${PGPASSWORD-}; fi
  name=$(quote "$name")
  secret=$(quote "$secret")
  current="user=$name password=$secret"
fi
# The file is not on the volume, or has no entry for the new host.
read_password_file "$current"
if [ -n "$secret" ]; then
  secret=$(quote "$secret")
  current="$current password=$secret"
fi
conninfo=$(rewrite_conninfo "$current" "host='$primary_host' hostaddr='' port='$primary_port' application_name='$standby_name'")
if [ -z "$conninfo" ]; then failed "primary_conninfo is empty, a URI, or too long to be changed"; fi
# The other member may have another PGDATA. It counts only if the start script honours that variable.
# shellcheck disable=SC3013 # dash, bash and BusyBox have it
if [ "$dir" -ef "${PGDATA-}" ]; then origin=variable; else origin=other; fi
encoded="$(to_hex "$conninfo") $origin"
if [ -L "$dir/pg_wal" ]; then encoded="$encoded $(to_hex "$(readlink -f "$dir/pg_wal")")"; fi
ok "$encoded"
