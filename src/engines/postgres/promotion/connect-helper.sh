# The start of a script in a helper pod: reads the primary_conninfo from $input_file, and tests it.
# $dir is the data directory, and $slot the slot on the primary, or empty.
# For the rest of the script, it also sets:
#   $conninfo          the primary_conninfo
#   $public_conninfo   the same without its password, which `as_standby` supplies
#   $primary_server    a connection string for the superuser on the primary
#   $source_wal_dir    the target of the link pg_wal of the other member, or empty
#   $primary_identity  the result of IDENTIFY_SYSTEM
dir=$1 primary_host=$2 primary_port=$3 slot=$4 input_file=$5
shift 5

export LC_ALL=C
unset PGOPTIONS
wait_for_input "$input_file"
read -r encoded_conninfo directory_origin encoded_wal_dir <"$input_file" || [ -n "$encoded_conninfo" ]
# $dir is that of another member, whose StatefulSet may set another PGDATA.
if [ "$directory_origin" = variable ] && [ -n "${PGDATA-}" ]; then dir=${PGDATA%/}; fi
from_hex "$encoded_wal_dir"
source_wal_dir=$decoded
from_hex "$encoded_conninfo"
conninfo=$decoded
# Other users of the node can read command lines, so the password is passed in the environment.
take_parameter password "$conninfo"
replication_password=$parameter public_conninfo=$other_parameters
use_replication_password() { if [ -n "$replication_password" ]; then export PGPASSWORD="$replication_password"; fi; }
as_standby() (
  use_replication_password
  "$@"
)
# pg_rewind and pg_basebackup must run as the owner of the data directory.
as_owner() {
  owner=$(stat -c %u "$dir")
  if [ "$(id -u)" = "$owner" ]; then "$@"
  elif command -v gosu >/dev/null; then gosu "$owner" "$@"
  elif command -v su-exec >/dev/null; then su-exec "$owner" "$@"
  else setpriv --reuid "$owner" --regid "$(stat -c %g "$dir")" --clear-groups "$@"; fi
}
if ! command -v pg_rewind >/dev/null; then
  for bin in /usr/lib/postgresql/*/bin /opt/bitnami/postgresql/bin /usr/pgsql-*/bin; do
    if [ -x "$bin/pg_rewind" ]; then PATH="$bin:$PATH"; fi
  done
fi
# A NetworkPolicy or pg_hba.conf may block connections to the primary, so test the connection before changing anything. The network of a new
# pod may need some seconds.
tries=10
until primary_identity=$(as_standby psql -XAtw -d "$public_conninfo replication=true" -c IDENTIFY_SYSTEM 2>&1); do
  tries=$((tries - 1))
  if [ "$tries" = 0 ]; then exit_on_error 1 "$primary_identity"; fi
  sleep 1
done
# Sets $primary_server for the role $1, with the TLS settings of the standby. Fails unless that is a superuser.
try_primary_login() {
  for login_database in postgres template1; do
    primary_server="$public_conninfo host='$primary_host' hostaddr='' port='$primary_port' user='$1' dbname=$login_database application_name=kubectl-stateful"
    if is_superuser=$(psql -XAtqw -d "$primary_server" -c 'SHOW is_superuser' 2>&1); then break; fi
    case $is_superuser in *'database "postgres"'*) ;; *) return 1 ;; esac
  done
  case $is_superuser in on | *[[:space:]]on) ;; *) return 1 ;; esac
}
# The template of a standby may lack the login of the superuser, which may also be the role for replication.
if ! try_primary_login "$user"; then
  take_parameter user "$public_conninfo"
  case $parameter in *[\\\']*) parameter=$user ;; esac
  if as_standby try_primary_login "$parameter"; then
    use_replication_password
    try_primary_login "$parameter" || again "$primary_host no longer accepts the login"
  fi
fi
