# Finds the container's own server and its superuser. Passwords never leave the container and reach psql in its environment only.
# Variables that point to another server are unset.
unset PGHOSTADDR PGSERVICE PGSERVICEFILE PGTARGETSESSIONATTRS PGLOADBALANCEHOSTS
case "${PGHOST-}" in /*) ;; *) unset PGHOST ;; esac
export PGPORT="${PGPORT:-${POSTGRESQL_PORT_NUMBER:-5432}}"
# The running server has written its port and socket to this file, wherever they were configured.
# https://www.postgresql.org/docs/current/storage-file-layout.html
read_lock_file() {
  [ -r "$1/postmaster.pid" ] || return
  { read -r _ && read -r _ && read -r _ && read -r own_port && read -r own_socket; } <"$1/postmaster.pid" || return
  own_dir=$1 PGPORT=$own_port
  case $own_socket in /* | @*) export PGHOST="$own_socket" ;; esac
}
own_dir=
if ! read_lock_file "${PGDATA:-${POSTGRESQL_DATA_DIR:-${PATRONI_POSTGRESQL_DATA_DIR-}}}"; then
  for working_dir in /proc/[0-9]*/cwd; do
    if read_lock_file "$working_dir"; then break; fi
  done
fi
# A probe waits for a slow server. A script that changes something is repeated instead.
export PGAPPNAME=kubectl-stateful PGCONNECT_TIMEOUT="${probe_seconds:-2}" PGCLIENTENCODING=UTF8
export PGOPTIONS="-c statement_timeout=${probe_seconds:-4}s -c lock_timeout=1000 -c client_min_messages=error -c search_path=pg_catalog"
# In Bitnami's image, the user postgres may have its own password, and POSTGRES_USER is then an ordinary user. Other images ignore that
# password, although the same chart sets it.
password=$(env_or_file POSTGRES_POSTGRES_PASSWORD POSTGRESQL_POSTGRES_PASSWORD)
user=postgres
read_usual_login() {
  password=$(env_or_file PATRONI_SUPERUSER_PASSWORD PGPASSWORD_SUPERUSER POSTGRES_PASSWORD POSTGRESQL_PASSWORD)
  user=$(env_or_file PATRONI_SUPERUSER_USERNAME PGUSER_SUPERUSER POSTGRES_USER POSTGRESQL_USERNAME)
}
has_second_login=${password:+yes}
if [ -z "$password" ]; then read_usual_login; fi
container_password=${PGPASSWORD-}
if [ -n "$password" ]; then export PGPASSWORD="$password"; fi
named_user=$user user=${user:-postgres} login_database=postgres host='' psql_seconds=''
loopback_ssl=prefer rejected_login='' rejection=''
if [ "${first_login-}" = rejected ]; then rejected_login=$user:${PGPASSWORD-} rejection='password authentication failed'; fi
is_password_rejected() { [ "$rejected_login" = "$user:${PGPASSWORD-}" ]; }
# Keeps the password from being sent again if the error $1 is about it. Another access rule may need none.
note_rejection() {
  case $1 in *'password authentication failed'* | *'LDAP authentication failed'* | *'PAM authentication failed'*)
    rejected_login=$user:${PGPASSWORD-} rejection=$1 ;;
  esac
}
# Runs psql on $host, or else on the socket, for at most $psql_seconds. No certificate is valid for the loopback address.
login_psql() (
  if [ "$host" = 127.0.0.1 ]; then export PGSSLMODE="$loopback_ssl"; fi
  if is_password_rejected; then unset PGPASSWORD && export PGPASSFILE=/nonexistent; fi
  ${psql_seconds:+with_timeout "$psql_seconds"} exec_psql "$@"
)
exec_psql() { PGDATABASE=$login_database exec psql -XAtqw ${host:+-h "$host"} -U "$user" "$@"; }
# Sets $unquoted to the first value in $1, without its quotes and escapes, and $unread to the rest.
unquote() {
  unquoted='' unread=$1 closing=' '
  case $unread in \'*) closing=\' unread=${unread#?} ;; esac
  while [ -n "$unread" ]; do
    case $closing$unread in
      \'\'\'* | ?\\*) unread=${unread#?} ;;
      "$closing$closing"*) unread=${unread#?} && break ;;
    esac
    unquoted=$unquoted${unread%"${unread#?}"} unread=${unread#?}
  done
}
# Splits the connection string $2 into the $parameter with the name $1, and the $other_parameters.
take_parameter() {
  parameter='' other_parameters=" $2"
  case $other_parameters in *" $1="*)
    unquote "${other_parameters##*" $1="}"
    parameter=$unquoted other_parameters="${other_parameters%" $1="*} ${unread# }" ;;
  esac
  other_parameters=${other_parameters# } && other_parameters=${other_parameters% }
}
# Sets $saved_conninfo to the primary_conninfo in the data directory.
read_saved_conninfo() {
  saved_conninfo=
  for conf_file in "$own_dir/postgresql.conf" "$own_dir/postgresql.auto.conf"; do
    if [ ! -r "$conf_file" ]; then continue; fi
    while read -r conf_line; do
      case $conf_line in primary_conninfo*\'*) unquote "'${conf_line#*\'}" && saved_conninfo=$unquoted ;; esac
    done <"$conf_file"
  done
}
# Logs in as $user, and sets $superuser to that role if it is one, or else to the one of initdb.
# Some servers accept root over TCP only, and some have no database postgres.
# With sslmode=prefer, libpq would send a rejected password twice.
try_login() {
  for loopback_ssl in disable require ''; do
    host=${loopback_ssl:+127.0.0.1}
    for login_database in postgres template1 ${POSTGRES_DB:+"$POSTGRES_DB"}; do
      login_code=0
      # Only a superuser may set the options of a change.
      login_reply=$(PGOPTIONS="-c statement_timeout=${probe_seconds:-4}s -c search_path=pg_catalog" login_psql -c "SELECT 'superuser=' || rolname FROM pg_roles
        WHERE oid = 10 OR rolsuper AND rolname = current_user ORDER BY oid DESC LIMIT 1" 2>&1 </dev/null) || login_code=$?
      if [ "$login_code" = 0 ]; then superuser=${login_reply##*superuser=} && return; fi
      case $login_reply in
        *'not support SSL'*) break ;;
        *'no password supplied'*) if is_password_rejected; then break; fi ;;
      esac
      note_rejection "$login_reply"
      login_errors="$login_errors$login_reply
"
      case $login_reply in
        *'timeout expired'* | *'the database system is'*) return 1 ;;
        *"database \"$login_database\""*) ;;
        *) break ;;
      esac
    done
  done
  return 1
}
# Changes to the login in POSTGRES_USER if that is a superuser. Otherwise the errors of the first one remain.
try_second_login() {
  set -- "$user" "$password" "$login_errors" "$rejected_login" "$rejection"
  read_usual_login
  user=${user:-postgres} PGPASSWORD=$password
  if [ -n "$password" ] && [ "$user:$password" != "$1:$2" ] && try_login && [ "$user" = "$superuser" ]; then return; fi
  user=$1 password=$2 PGPASSWORD=$2 login_errors=$3 rejected_login=$4 rejection=$5
  return 1
}
# Sets $host, $user and $login_database after the usual login has failed, or else $login_errors.
# A standby needs no variable with the superuser, but its role for replication can look that up.
find_login() {
  login_errors=${rejection:+"$rejection
"}
  if try_login; then return; fi
  case $has_second_login:$login_errors in yes:*'role "'* | yes:*password*) if try_second_login; then return; fi ;; esac
  case $named_user:$login_errors in :*'role "'* | :*password* | :*'for user "'*) ;; *) return 1 ;; esac

  own_errors=$login_errors own_password=${PGPASSWORD-}
  read_saved_conninfo
  take_parameter user "$saved_conninfo"
  user=${parameter:-${PGUSER-}}
  take_parameter password "$saved_conninfo"
  export PGPASSWORD="${parameter:-$own_password}"
  if [ -n "$user" ] && try_login; then
    if [ "$user" = "$superuser" ]; then return; fi
    user=$superuser PGPASSWORD=$own_password
    if try_login; then return; fi
  fi
  user=postgres PGPASSWORD=$own_password login_errors=$own_errors
  return 1
}
