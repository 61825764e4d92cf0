# Starts the server of a stopped member until the script ends, without a network and without passwords.
data=${PGDATA:-${POSTGRESQL_DATA_DIR:-${PATRONI_POSTGRESQL_DATA_DIR:-/bitnami/postgresql/data}}}
read -r major <"$data/PG_VERSION" || failed "no data directory at $data"
[ ! -e "$data/standby.signal" ] || failed "this member is a standby: it gets its passwords from the primary"
PATH=$PATH:/usr/lib/postgresql/$major/bin
private=$(mktemp -d /dev/shm/server.XXXXXX) || exit
echo 'local all all trust' >"$private/hba.conf"
: >"$private/empty.conf"
prepare_own_start "$data"
[ -e "$data/postgresql.conf" ] || options="$options -c config_file=$private/empty.conf"
as_owner=
if [ "$(id -u)" = 0 ]; then
  owner=$(stat -c %u:%g "$data/PG_VERSION")
  chown -R "$owner" "$private"
  if switch=$(command -v gosu || command -v su-exec); then
    as_owner="$switch $owner"
  else
    as_owner="setpriv --reuid=${owner%:*} --regid=${owner#*:} --clear-groups"
  fi
fi
trap '$as_owner pg_ctl -D "$data" -s -t 600 -m fast stop' EXIT
$as_owner pg_ctl -D "$data" -s -t 600 -l "$private/log" -o "$options -c listen_addresses= -c port=$PGPORT -c ssl=off -c logging_collector=off \
  -c unix_socket_directories=$private -c hba_file=$private/hba.conf -c synchronous_standby_names= \
  -c max_logical_replication_workers=0" start || failed "$(tail -n 5 "$private/log")"
export PGHOST="$private"
if try_login; then user=$superuser; fi
