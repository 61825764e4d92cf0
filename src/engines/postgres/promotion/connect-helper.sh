# The start of a script in a helper pod: reads the primary_conninfo from $input_file, and tests it.
# $dir is the data directory, and $slot the slot on the primary, or empty.
# For the rest of the script, it also sets:
#   $conninfo          the primary_conninfo
#   $public_conninfo   the same without its password, which `as_standby` supplies
#   $primary_server    a connection string for the superuser on the primary
#   $primary_identity  the result of IDENTIFY_SYSTEM
dir=$1 primary_host=$2 primary_port=$3 slot=$4 input_file=$5
shift 5

export LC_ALL=C
unset PGOPTIONS
wait_for_input "$input_file"
from_hex "$(cat "$input_file")"
conninfo=$decoded
# Other users of the node can read command lines, so the password is passed in the environment.
replication_password='' public_conninfo=$conninfo
case " $conninfo" in *' password='*)
  rest=" $conninfo" && public_conninfo=${rest%' password='*} rest=${rest##*' password='}
  case $rest in \'*) end=\' rest=${rest#?} ;; *) end=' ' ;; esac
  while [ -n "$rest" ]; do
    letter=${rest%"${rest#?}"} rest=${rest#?}
    case $letter in
      "$end") break ;;
      \\) letter=${rest%"${rest#?}"} rest=${rest#?} ;;
    esac
    replication_password=$replication_password$letter
  done
  public_conninfo="${public_conninfo# } ${rest# }" && public_conninfo=${public_conninfo% } ;;
esac
as_standby() (
  if [ -n "$replication_password" ]; then export PGPASSWORD="$replication_password"; fi
  "$@"
)
primary_server="host='$primary_host' port='$primary_port' user='${user:-postgres}' dbname=postgres"
move_files() {
  for file in "$1"/* "$1"/.[!.]*; do
    case ${file##*/} in kubectl-stateful.* | lost+found | '*' | '.[!.]*') ;; *) mv "$file" "$2" ;; esac
  done
}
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

