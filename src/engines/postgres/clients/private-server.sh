# Starts the server of a stopped member until the script ends, without a network and without passwords.
data=${PGDATA:-${POSTGRESQL_DATA_DIR:-${PATRONI_POSTGRESQL_DATA_DIR:-/bitnami/postgresql/data}}}
read -r major <"$data/PG_VERSION" || failed "no data directory at $data"
[ ! -e "$data/standby.signal" ] || failed "this member is a standby: it gets its passwords from the primary"
PATH=$PATH:/usr/lib/postgresql/$major/bin
prepare_own_start "$data" trust
as_owner=
if [ "$(id -u)" = 0 ]; then
  owner=$(stat -c %u:%g "$data/PG_VERSION")
  if switch=$(command -v gosu || command -v su-exec); then
    as_owner="$switch $owner"
  else
    as_owner="setpriv --reuid=${owner%:*} --regid=${owner#*:} --clear-groups"
  fi
fi
trap '$as_owner pg_ctl -D "$data" -s -t 600 -m fast stop' EXIT
$as_owner pg_ctl -D "$data" -s -t 600 -l "$private/log" -o "$options -c port=$PGPORT" start || failed "$(tail -n 5 "$private/log")"
export PGHOST="$private"
if try_login; then user=$superuser; fi
