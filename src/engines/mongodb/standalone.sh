# Starts a server without a network on the data directory $db_path, for `evaluate`.
# $has_database_directories and $has_index_directory are "true" if it has a directory for each
# database, and one for indexes.
start_standalone() {
  db_path=$1 has_database_directories=$2 has_index_directory=$3
  options=
  if [ "$has_database_directories" = true ]; then options=--directoryperdb; fi
  if [ "$has_index_directory" = true ]; then options="$options --wiredTigerDirectoryForIndexes"; fi
  password='' port=27017 tls_flags='' tls_query=''
  # shellcheck disable=SC2086 # several words
  mongod --dbpath "$db_path" $options --bind_ip 127.0.0.1 --nounixsocket --wiredTigerCacheSizeGB 0.25 --setParameter ttlMonitorEnabled=false \
    --setParameter disableLogicalSessionCacheRefresh=true >"$TMPDIR/mongod.log" &
  server=$! polls=3600
  until evaluate 'isPrimary(logIn());' >/dev/null 2>&1; do
    kill -0 "$server" || failed "mongod has not started: $(tail -n 3 "$TMPDIR/mongod.log")"
    polls=$((polls - 1))
    if [ "$polls" = 0 ]; then failed "mongod has not started within an hour"; fi
    sleep 1
  done
}
exists() { if [ -d "$1" ] || [ -d "${2-$1}" ]; then echo true; fi; }
# The same for the data directory $1, with the layout that it has.
start_standalone_as_found() { start_standalone "$1" "$(exists "$1/local")" "$(exists "$1/index" "$1/local/index")"; }
stop_standalone() {
  kill "$server"
  wait "$server" || failed "mongod has not shut down cleanly"
}
