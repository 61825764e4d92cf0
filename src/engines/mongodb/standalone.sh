# Starts a server without a network on the data directory $db_path, for `evaluate`.
# $has_database_directories and $has_index_directory are "true" if it has a directory for each
# database, and one for indexes. $files_owner is the user and the group of the member's own server.
start_standalone() {
  db_path=$1 has_database_directories=$2 has_index_directory=$3 files_owner=$4
  options=
  if [ "$has_database_directories" = true ]; then options=--directoryperdb; fi
  if [ "$has_index_directory" = true ]; then options="$options --wiredTigerDirectoryForIndexes"; fi
  password='' port=27017 tls_flags='' tls_query=''
  # shellcheck disable=SC2086 # several words
  mongod --dbpath "$db_path" $options --bind_ip 127.0.0.1 --nounixsocket --wiredTigerCacheSizeGB 0.25 --setParameter ttlMonitorEnabled=false \
    --setParameter disableLogicalSessionCacheRefresh=true >"$TMPDIR/mongod.log" &
  server=$! polls=3600
  until evaluate 'isPrimary(logIn());' >/dev/null 2>&1; do
    if ! kill -0 "$server"; then
      give_back_files
      failed "mongod has not started: $(tail -n 3 "$TMPDIR/mongod.log")"
    fi
    polls=$((polls - 1))
    if [ "$polls" = 0 ]; then failed "mongod has not started within an hour"; fi
    sleep 1
  done
}
exists() { if [ -d "$1" ] || [ -d "${2-$1}" ]; then echo true; fi; }
# The same for the data directory $1, with the layout and the owner that it has.
start_standalone_as_found() {
  found_owner=$(stat -c %u:%g "$1/WiredTiger") || found_owner=unknown
  start_standalone "$1" "$(exists "$1/local")" "$(exists "$1/index" "$1/local/index")" "$found_owner"
}
# An image that starts as root runs its server as another user. Its entrypoint changes the owner only in its default directories.
give_back_files() {
  case $(id -u):$files_owner in 0:[1-9]*) chown -hR "$files_owner" "$db_path/." || failed "the owner of $db_path cannot be set" ;; esac
}
stop_standalone() {
  kill "$server"
  is_clean=yes
  wait "$server" || is_clean=
  give_back_files
  [ -n "$is_clean" ] || failed "mongod has not shut down cleanly"
}
