# Prepares the data directory $1 for a server that a helper pod starts, without the entrypoint and
# the arguments of the member. Sets $options.
prepare_own_start() {
  # Standbys, slots and prepared transactions depend on these settings, and pg_rewind on the WAL.
  options=$(LC_ALL=C pg_controldata "$1" | while read -r name word value; do
    case $name in max_prepared_xacts) name=max_prepared_transactions ;; max_locks_per_xact) name=max_locks_per_transaction ;; esac
    if [ "$word" = setting: ]; then printf ' -c %s=%s' "$name" "$value"; fi
  done)
  options="$options -c max_replication_slots=1000"
  read -r major <"$1/PG_VERSION"
  if [ "$major" -ge 13 ]; then options="$options -c wal_keep_size=1TB"; else options="$options -c wal_keep_segments=65536"; fi
  # The fsGroup of a pod makes the directory writable for its group at each mount, which the server refuses.
  chmod g-w,o= "$1"
}
