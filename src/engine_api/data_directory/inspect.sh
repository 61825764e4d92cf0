# Reports the databases on the volume, and what the server of this image expects. Changes nothing.
# $1 the format of the server. $SERVER_USER is set if this pod runs as root instead of that user.
lines=
add() {
  lines="$lines$*
"
}
# Prints the first of the words in $1 that begins like a version.
version_in() (
  set -f
  for word in $1; do
    case $word in [0-9]*)
      echo "${word%%[!0-9.]*}"
      return
      ;;
    esac
  done
  echo unknown
)
# Sets $version and $traits for the directory $1.
read_postgres() {
  version=$(cat "$1/PG_VERSION")
  if [ -e "$1/standby.signal" ] || [ -e "$1/recovery.conf" ]; then traits=$traits,replica; fi
  if [ ! -e "$1/postgresql.conf" ]; then traits=$traits,unconfigured; fi
  for link in "$1/pg_wal" "$1"/pg_tblspc/*; do
    if [ -L "$link" ] && [ ! -e "$link" ]; then traits=$traits,linked; fi
  done
}
read_mysql() {
  for file in "$1/mysql_upgrade_info" "$1/mariadb_upgrade_info" "$1/mysql_upgrade_history"; do
    if [ -r "$file" ]; then version=$(tr -d '\0' <"$file"); fi
  done
  version=${version##*'"version":"'}
  if [ -z "$version" ] && [ "$marker" = "$1/ibdata1" ]; then version=5; fi
  # MySQL 8.0 has its version only in FIL_PAGE_SRV_VERSION. Its mysql_upgrade_info may be older.
  if [ "$marker" = "$1/mysql.ibd" ] && [ ! -e "$1/mysql_upgrade_history" ]; then
    number=0
    for byte in $(od -An -tu1 -j8 -N4 "$marker"); do number=$((number * 256 + byte)); done
    if [ "$number" -ge 80000 ]; then version=$((number / 10000)).$((number / 100 % 100)).$((number % 100)); fi
  fi
  for file in "$1"/master*.info; do
    if [ -s "$file" ]; then traits=$traits,replica; fi
  done
  # MySQL 8 has its source in a table. After RESET REPLICA ALL, its relay logs have only a header.
  if [ "$marker" = "$1/mysql.ibd" ]; then
    for length in $(stat -c %s "$1"/*relay*.[0-9]* 2>/dev/null); do
      if [ "$length" -gt 300 ]; then
        traits=$traits,replica
        break
      fi
    done
  fi
  if [ -e "$1/grastate.dat" ]; then traits=$traits,clustered; fi
}
read_redis() {
  for file in "$1/dump.rdb" "$1"/appendonlydir/*.rdb; do
    if [ -r "$file" ]; then version=$(head -c 32 "$file" | tr -c 'A-Za-z0-9.' ' '); fi
  done
  if [ -e "$1/dump.rdb" ]; then traits=$traits,rdb; fi
  if [ "$marker" != "$1/dump.rdb" ]; then traits=$traits,aof; fi
  if [ -e "$1/nodes.conf" ]; then traits=$traits,clustered; fi
  for file in "$1"/*.conf "$1"/*/*.conf; do
    if [ ! -r "$file" ]; then continue; fi
    while read -r key _ || [ -n "$key" ]; do
      case $key in replicaof | slaveof) traits=$traits,replica ;; esac
    done <"$file"
  done
}
describe() {
  version=
  traits=-
  case $format in
    postgres) read_postgres "$1" ;;
    redis) read_redis "$1" ;;
    *) read_mysql "$1" ;;
  esac
  written=0
  for seconds in $(stat -c %Y "$marker" "$1"/pg_wal/0* "$1"/ib_logfile* "$1/#innodb_redo"/* "$1"/appendonlydir/* 2>/dev/null); do
    if [ "$seconds" -gt "$written" ]; then written=$seconds; fi
  done
  # A running server deletes files while they are counted.
  size=$(du -sk "$1" 2>/dev/null) || true
  place=${1#"$volume"}
  add data "${place:-/}" "$format" "$(version_in "$version")" "$(stat -c %u "$marker")" "${size%%[!0-9]*}" "$written" "$traits"
}
# Describes the whole volume by its newest file. Some images have no `find`.
describe_files() {
  files=$(find "$volume" -name lost+found -prune -o -type f -exec stat -c '%Y %u' {} + ||
    stat -c '%Y %u' "$volume"/*) || true
  newest=$(printf '%s\n' "$files" | sort -n | tail -n 1)
  size=$(du -sk "$volume" 2>/dev/null) || true
  if [ -n "$newest" ]; then add data / files unknown "${newest#* }" "${size%%[!0-9]*}" "${newest% *}" -; fi
}

case $1 in
  files) server='' directory=/ ;;
  postgres)
    server=$(postgres -V) || true
    directory=${POSTGRESQL_DATA_DIR:-${PGDATA:-/var/lib/postgresql/data}}
    ;;
  redis)
    server=$(redis-server -v || valkey-server -v) || true
    server=${server#*v=}
    directory=/data
    ;;
  *)
    server=$(mariadbd -V 2>/dev/null || mysqld -V) || true
    directory=/var/lib/mysql
    if [ -d "/opt/bitnami/$1" ]; then directory=/bitnami/$1/data; fi
    ;;
esac
add server "$(version_in "$server")" "$directory" "${SERVER_USER:-$(id -u)}" "$(id -u)" "$(stat -c %u "$volume")"
if [ "$1" = files ]; then
  describe_files
  report "${lines}end"
fi

for path in "$volume" "$volume"/*/ "$volume"/*/*/ "$volume"/*/*/*/ "$volume"/.kubectl-stateful-*/replaced/; do
  path=${path%/}
  case $path in *[!A-Za-z0-9/_.-]*) continue ;; esac
  if [ "$(readlink -f "$path")" != "$path" ]; then continue; fi
  if [ ! -r "$path" ] || [ ! -x "$path" ]; then
    add closed "$(stat -c %u "$path")"
  elif is_database "$path"; then
    describe "$path"
  fi
done
if is_volume_empty 2>/dev/null; then add empty; fi
report "${lines}end"
