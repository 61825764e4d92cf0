# Runs in a helper pod: rewinds (pg_rewind) or re-clones (pg_basebackup) a failed primary. The old data
# is deleted only after the base backup completes.
# $1 data directory, $2 host and $3 port of the primary, $4 slot name on the new primary or empty,
# $5 the file that will have the primary_conninfo.
export LC_ALL=C
unset PGOPTIONS
wait_for_input "$5"
from_hex "$(cat "$5")"
conninfo=$decoded
# Other users of the node can read command lines, so the password is passed in the environment.
pattern="^(.* )?password=('(([^'\\\\]|\\\\.)*)'|(([^ '\\\\]|\\\\.)([^ \\\\]|\\\\.)*))( .*)?\$"
replication_password=$(printf '%s\n' "$conninfo" | sed -nE "s/$pattern/\\3\\5/p" | sed 's/\\\(.\)/\1/g')
public_conninfo=$(printf '%s\n' "$conninfo" | sed -E "s/$pattern/\\1\\8/")
as_standby() (
  if [ -n "$replication_password" ]; then export PGPASSWORD="$replication_password"; fi
  "$@"
)
dir=$1 server="host='$2' port='$3' user='${user:-postgres}' dbname=postgres"
owner=$(stat -c %u "$dir")
# pg_rewind and pg_basebackup must run as the owner of the data directory.
as_owner() {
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
until output=$(as_standby psql -XAtw -d "$public_conninfo replication=true" -c IDENTIFY_SYSTEM 2>&1); do
  tries=$((tries - 1))
  if [ "$tries" = 0 ]; then exit_on_error 1 "$output"; fi
  sleep 1
done

control_data() { as_owner pg_controldata -D "$dir" | sed -n "s/^$1: *//p"; }
# A primary that started on an empty volume is another database, and the old data may be the only copy. An unreadable control file is
# re-cloned.
system=$(control_data 'Database system identifier')
case $output in
  *"$system|"*) ;;
  *) failed "the system identifier of $2 is not $system, so it is another database: save the old data, then delete it" ;;
esac
# pg_rewind would complete the crash recovery itself, but without the arguments of the member's pod: it fails if only those arguments set
# wal_log_hints. pg_rewind also needs the WAL since the last common checkpoint, which the recovery would recycle.
recover() {
  case $(control_data 'Database cluster state') in 'in production' | 'in crash recovery' | 'shutting down') ;; *) return 0 ;; esac
  rm -f "$dir/standby.signal"
  as_owner postgres --single -F -D "$dir" -c wal_keep_size=1TB -c "wal_log_hints=$(control_data 'wal_log_hints setting')" template1 </dev/null
}
# The dry run changes nothing, and fails if the data cannot be rewound.
rewind() {
  [ -e "$dir/PG_VERSION" ] && recover && as_owner pg_rewind --dry-run -D "$dir" --source-server="$server" &&
    as_owner pg_rewind -D "$dir" --source-server="$server"
}
# These paths mark the phases of a re-clone, so that an interrupted phase can be repeated.
new=$dir/kubectl-stateful.new   # the copy is incomplete
copy=$dir/kubectl-stateful.copy # the copy is complete, and the old files are moved to $old_data
installing=$dir/kubectl-stateful.full # all old files are in $old_data; the new files are being moved to $dir
old_data=$dir/kubectl-stateful.leaves
converted=$dir/kubectl-stateful.converted # the rewind or re-clone is complete
move_files() {
  for file in "$1"/* "$1"/.[!.]*; do
    case ${file##*/} in kubectl-stateful.* | lost+found | '*' | '.[!.]*') ;; *) mv "$file" "$2" ;; esac
  done
}
clone() {
  if [ ! -e "$installing" ]; then
    if [ ! -e "$copy" ]; then
      rm -rf "$new"
      needed=$(psql -XAtqw -d "$server" -c 'SET search_path = pg_catalog' -c 'SELECT sum(pg_database_size(oid))::bigint / 1024 FROM pg_database')
      free=$(df -Pk "$dir" | awk 'END { print $4 }')
      if [ "$free" -le "$needed" ]; then
        failed "$free KiB free, but a copy in addition to the old data needs $needed KiB: expand the volume, or delete the old data"
      fi
      as_standby as_owner pg_basebackup -D "$new" -X stream -c fast ${4:+-S "$4"} -d "$public_conninfo"
      mv "$new" "$copy"
    fi
    mkdir -p "$old_data"
    move_files "$dir" "$old_data"
    mv "$copy" "$installing"
  fi
  move_files "$installing" "$dir"
  : >"$converted"
  rmdir "$installing"
}
method=unchanged
# backup_label plus standby.signal means an earlier attempt finished. Crash recovery would now write divergent WAL.
if [ -e "$dir/backup_label" ] && [ -e "$dir/standby.signal" ]; then : >"$converted"; fi
if [ -e "$copy" ] || [ -e "$installing" ]; then
  clone "$@"
  method=re-cloned
elif [ ! -e "$converted" ]; then
  if rewind; then
    method=rewound
  else
    clone "$@"
    method=re-cloned
  fi
  : >"$converted"
fi

escape() { printf %s "$1" | sed -e 's/\\/\\\\/g' -e "s/'/''/g"; }
chown_to_server() { chown "$(stat -c %u:%g "$dir/PG_VERSION")" "$1"; }
# A point-in-time recovery leaves its target behind. A standby would stop replaying there, or promote itself.
if grep -qiE "^ *recovery_target(_lsn|_name|_time|_xid)?( +=?|=) *'?[^ '=]" "$dir/postgresql.conf"; then
  failed "remove the recovery target from $dir/postgresql.conf: as a standby, it would stop replicating or promote itself"
fi
auto="$dir/postgresql.auto.conf"
{
  grep -vE '^ *(primary_conninfo|primary_slot_name|default_transaction_read_only|recovery_target[a-z_]*) *=' "$auto" || true
  printf "primary_conninfo = '%s'\n" "$(escape "$conninfo")"
  printf "primary_slot_name = '%s'\n" "$4"
} >"$auto.new"
chown_to_server "$auto.new"
chmod 600 "$auto.new"
mv "$auto.new" "$auto"
rm -f "$dir/recovery.signal"
: >"$dir/standby.signal"
chown_to_server "$dir/standby.signal"
rm -rf "$dir"/kubectl-stateful.*
sync
ok "$method"
