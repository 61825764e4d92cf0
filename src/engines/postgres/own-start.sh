# Prepares the data directory $1 for a server that a helper pod starts, without the entrypoint, the arguments and the other files of the
# member. Sets $options, and $private to the directory with its socket, its log and its access rule $2.
prepare_own_start() {
  # Standbys, slots and prepared transactions depend on these settings, and pg_rewind on the WAL.
  options=$(LC_ALL=C pg_controldata "$1" | while read -r name word value; do
    case $name in max_prepared_xacts) name=max_prepared_transactions ;; max_locks_per_xact) name=max_locks_per_transaction ;; esac
    if [ "$word" = setting: ]; then printf ' -c %s=%s' "$name" "$value"; fi
  done)
  options="$options -c max_replication_slots=1000"
  read -r major <"$1/PG_VERSION"
  if [ "$major" -ge 13 ]; then options="$options -c wal_keep_size=1TB"; else options="$options -c wal_keep_segments=65536"; fi

  private=$(mktemp -d /dev/shm/server.XXXXXX) || failed "cannot write to /dev/shm"
  echo "local all all $2" >"$private/hba.conf"
  : >"$private/empty.conf"
  if [ "$(id -u)" = 0 ]; then chown -R "$(stat -c %u:%g "$1/PG_VERSION")" "$private"; fi
  [ -e "$1/postgresql.conf" ] || options="$options -c config_file=$private/empty.conf"
  options="$options -c listen_addresses= -c unix_socket_directories=$private -c hba_file=$private/hba.conf -c ssl=off"
  options="$options -c logging_collector=off -c log_destination=stderr -c synchronous_standby_names= -c max_logical_replication_workers=0"
  # The fsGroup of a pod makes the directory writable for its group at each mount, which the server refuses.
  chmod g-w,o= "$1"
}
