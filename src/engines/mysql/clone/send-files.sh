# Runs on the donor: starts a process that sends its files to `files.sh`. $role is primary or replica.
# `describe.sh` follows, and returns the result.
#
# Passes copy the blocks that have changed while the server runs. The last ones run under a global
# read lock, until no file has changed during a pass. The copy is then the state of one instant.
#
# A NetworkPolicy often permits only the port of the server, and common images disable LOAD_FILE. So
# a session keeps a batch of records in user variables and sleeps, until the helper pod has read them
# from the Performance Schema and ends the sleep. `files.sh` describes the records.
role=$1

spool=/dev/shm/.kubectl-stateful-files
max_blocked_checks=15
blocked_states="'Waiting for global read lock', 'Waiting for commit lock', 'Waiting for table flush'"
# A slow write may still be under way this long after it has set the time of its file.
write_seconds=120

ask_server() { run_client --skip-column-names --raw -e "$1"; }
stop_with() {
  echo "$1" >&2
  exit 1
}

send_batch() {
  is_read=$({
    echo 'SET SESSION sql_log_off = 1, long_query_time = 3600, max_execution_time = 0;'
    cat batch.sql
    echo "SET @count = CONCAT('count $((records + 1))', x'0a');"
    echo "SELECT SLEEP(60) AS kubectl_stateful_$batch_number;"
  } | run_client --skip-column-names --binary-mode --default-character-set=latin1 2>client-log) ||
    stop_with "$(lines_like 'ERROR *' <client-log)"
  # Nobody would read a reason.
  if [ "$is_read" != 1 ]; then exit 0; fi
  : >batch.sql
  records=0 batch_number=$((batch_number + 1))
}
# Adds a record with the header $1 and the content of the file $2.
add_record() {
  case $1 in
    *[\'\\]*) header="FROM_BASE64('$(printf %s "$1" | base64)')" ;;
    *) header="'$1'" ;;
  esac
  {
    printf %s "SET @r$records = CONCAT($header, x'0a', FROM_BASE64('"
    if [ -n "${2-}" ]; then base64 "$2"; fi
    echo "'));"
  } >>batch.sql
  records=$((records + 1))
  if [ "$records" -ge 64 ]; then send_batch; fi
}

# Prints the size, the change time, a version and the path of each entry below $1. Some images have no `find`.
list_directory() (
  [ -r "$1" ] || return
  for entry in "$1"/* "$1"/.rocksdb; do
    case ${entry##*/} in lost+found | '#innodb_temp' | '#clone') continue ;; esac
    if [ -d "$entry" ]; then
      printf '%s\n' "0|0|directory|$entry"
      list_directory "$entry" || return
    fi
  done
  for entry in "$1"/*; do
    if [ -f "$entry" ]; then printf '%s\n' "$entry"; fi
  done | {
    set --
    while IFS= read -r entry; do
      set -- "$@" "$entry"
      if [ "$#" = 100 ]; then
        describe_files "$@" || return
        set --
      fi
    done
    [ "$#" = 0 ] || describe_files "$@"
  }
)
describe_files() { stat -L -c '%s|%Z|%i %z|%n' "$@"; }
# Leaves out the logs and the identity of this member.
list_files() {
  rm -f unlisted
  printf '%s\n' "$directories" | while read -r directory; do
    # This also fails if the server deletes a file meanwhile.
    list_directory "$directory" || echo "$directory cannot be listed" >unlisted
  done | sort -u | while IFS= read -r entry; do
    case ${entry#*"|$datadir/"} in
      mysql/general_log.CSV | mysql/slow_log.CSV) printf '%s\n' "0|0|empty|${entry##*|}" ;;
      .rocksdb/*) printf '%s\n' "$entry" ;;
      *.[0-9][0-9][0-9][0-9][0-9][0-9]* | *.index | *.info | *.log | *.err | *.pid | *.lock | *.cnf | *.pem) ;;
      ibtmp[0-9] | */ibtmp[0-9] | *.dblwr | ib_buffer_pool | xtrabackup_info | xtrabackup_*_info) ;;
      *) printf '%s\n' "$entry" ;;
    esac
  done
}
# Sends the blocks of $path whose hashes differ from those of the copy. A segment has 64 blocks of 128 KiB.
send_segment() {
  segment=$1 known=$hashes$path.$1
  rm -f block.*
  { dd if="$path" bs=131072 skip=$((segment * 64)) count=64 2>/dev/null || echo "$path cannot be read" >unread; } | split -b 131072 - block.
  if [ ! -e block.aa ]; then return; fi
  md5sum block.* >sums
  : >>"$known"
  block=$((segment * 64))
  while read -r sum name; do
    read -r known_sum _ <&5 || known_sum=
    if [ "$sum" != "$known_sum" ]; then add_record "block $block $path" "$name"; fi
    block=$((block + 1))
  done 5<"$known" <sums
  cat sums >"$known"
  # This shows the helper pod that the sender still runs.
  if [ $((segment % 128)) = 127 ]; then send_batch; fi
}
# Sends the changes of the files in $listing. A file whose change time is before $1 has no write under way.
send_changes() {
  settled_before=$1
  printf '%s\n' "$listing" >"$hashes/listing"
  while IFS='|' read -r size changed file_version path <&6; do
    copied=$hashes$path.version copied_version=
    if [ -e "$copied" ]; then read -r copied_version <"$copied"; fi
    if [ "$copied_version" = "$size $file_version" ]; then continue; fi

    [ -d "${copied%/*}" ] || mkdir -p "${copied%/*}"
    offset=0
    while [ "$offset" -lt "$size" ]; do
      require_no_blocked_sessions
      send_segment $((offset / 8388608))
      offset=$((offset + 8388608))
    done
    # These many small files are replaced, never overwritten.
    case $path in *.frm | *.sdi) changed=0 ;; esac
    if [ -e unread ]; then
      if [ -n "$lock_session" ]; then stop_with "$(cat unread)"; fi
      rm unread
    elif [ "$changed" -lt "$settled_before" ]; then
      echo "$size $file_version" >"$copied"
    fi
  done 6<"$hashes/listing"
  # The records of a batch have no order, so it must not have those of two passes.
  if [ "$records" != 0 ]; then send_batch; fi
}
send_live_changes() {
  began=$(date +%s)
  listing=$(list_files)
  send_changes $((began - write_seconds))
}

# By default, InnoDB would write its dirty pages for minutes under the lock.
hasten_flushing() {
  restore=$(ask_server "SELECT CONCAT('SET GLOBAL innodb_max_dirty_pages_pct = ', @@innodb_max_dirty_pages_pct,
    '; SET GLOBAL innodb_max_dirty_pages_pct_lwm = ', @@innodb_max_dirty_pages_pct_lwm,
    '; SET GLOBAL innodb_io_capacity = ', @@innodb_io_capacity, ';')")
  ask_server 'SET GLOBAL innodb_max_dirty_pages_pct_lwm = 0; SET GLOBAL innodb_max_dirty_pages_pct = 0;
    SET GLOBAL innodb_io_capacity = @@innodb_io_capacity_max'
}
has_written_all_pages() {
  status=$(ask_server 'SHOW ENGINE INNODB STATUS') || exit
  logged=${status##*Log sequence number} flushed=${status##*Pages flushed up to}
  logged=${logged%%[!0-9 ]*} flushed=${flushed%%[!0-9 ]*}
  [ "${logged##* }" -eq "${flushed##* }" ]
}
# The lock would wait for a long statement, and all later statements on its tables for the lock.
await_short_statements() {
  deadline=$(($(date +%s) + 300))
  while :; do
    session=$(ask_server "SELECT ID FROM information_schema.processlist WHERE COMMAND IN ('Query', 'Execute') AND TIME > 1
      AND USER <> 'system user' AND STATE <> 'User lock' LIMIT 1")
    if [ -z "$session" ]; then return; fi
    if [ "$(date +%s)" -gt "$deadline" ]; then stop_with "the read lock would wait for a long statement: end it with KILL $session"; fi
    sleep 1
  done
}
# Prints the statements of the session with the lock. If they stall, the server ends that session.
keep_lock() {
  echo 'SET SESSION lock_wait_timeout = 2, wait_timeout = 10; FLUSH TABLES WITH READ LOCK; SELECT CONNECTION_ID();'
  while sleep 1 && [ -e "/proc/$sender_pid/cwd" ] && echo 'DO 1;'; do
    if has_blocked_too_long ask_server; then
      : >blocked
      return
    fi
  done
}
require_no_blocked_sessions() {
  if [ -e blocked ]; then
    stop_with "the copy was cancelled, because its read lock has blocked writes for $max_blocked_checks s: stop the clients that write, and resume"
  fi
}
lock() {
  await_short_statements
  if [ "$role" = replica ]; then
    # Parallel appliers leave no gaps only if they are stopped.
    restore="$start_replica SQL_THREAD; $restore"
    ask_server "$stop_replica SQL_THREAD"
  fi
  mkfifo locked
  keep_lock 2>/dev/null | run_client --skip-column-names --unbuffered --skip-reconnect >locked 2>lock-log &
  read -r lock_session <locked || stop_with "no read lock: $(tail -n 1 lock-log)"
}
send_last_changes() {
  sent='' tries=0
  while listing=$(list_files) && [ "$listing" != "$sent" ]; do
    require_no_blocked_sessions
    tries=$((tries + 1))
    if [ "$tries" = 2000 ]; then stop_with "the files still change under the read lock"; fi
    if has_written_all_pages; then
      send_changes $(($(date +%s) + 1))
      sent=$listing
    else
      sleep 0.1
    fi
  done
  if [ -e unlisted ]; then stop_with "$(cat unlisted)"; fi
}
# Prints the record with the place of the files in the binary log of the primary.
position_record() {
  if [ "$has_gtids" = 1 ]; then
    ask_server "SELECT 'gtids', REPLACE(@@GLOBAL.gtid_executed, CHAR(10 USING ascii), '')"
  elif [ "$role" = replica ]; then
    echo "position $(replica_status Exec_ _Log_Pos) $(replica_status Relay_ _Log_File)"
  else
    ask_server "$binlog_status" | { read -r file offset _ && echo "position $offset $file"; }
  fi
}
clean_up() {
  code=$?
  set +e
  reason=$(tail -n 1 log)
  if [ -n "$lock_session" ]; then ask_server "KILL $lock_session"; fi
  echo "$restore" | run_client --force
  rm -rf "$hashes" block.* batch.sql
  if [ "$code" != 0 ]; then (records=0 && add_record "failed $reason" && send_batch); fi
  rm -rf "$spool"
}
serve() {
  records=0 batch_number=1 restore='' lock_session=''
  read -r sender_pid _ </proc/self/stat
  trap '' HUP
  trap 'exit 1' TERM
  trap clean_up EXIT
  : >batch.sql
  send_live_changes
  hasten_flushing
  # Each pass is shorter, and so leaves fewer changes.
  send_live_changes
  await_short_statements
  send_live_changes

  lock
  send_last_changes
  position=$(position_record)
  require_no_blocked_sessions
  # If the session still exists, it has had the lock all the time.
  ask_server "KILL $lock_session" || stop_with "the read lock was lost during the copy"
  ask_server "$restore"
  restore='' lock_session=''

  while IFS='|' read -r size _ file_version path <&6; do
    if [ "$file_version" = directory ]; then add_record "directory 0 $path"; else add_record "file $size $path"; fi
  done 6<"$hashes/listing"
  add_record "$position"
  if [ "$records" != 0 ]; then send_batch; fi
}

for process in /proc/[0-9]*; do
  # shellcheck disable=SC3013 # dash, bash and BusyBox have it
  if [ "$process/cwd" -ef "$spool" ]; then again "an earlier copy still runs"; fi
done
datadir=$(sql "SELECT TRIM(TRAILING '/' FROM @@datadir);")
roots="SELECT DISTINCT TRIM(TRAILING '/' FROM VARIABLE_VALUE) AS root FROM performance_schema.global_variables WHERE VARIABLE_VALUE LIKE '/%'
  AND VARIABLE_NAME IN ('datadir', 'innodb_data_home_dir', 'innodb_log_group_home_dir', 'innodb_undo_directory')"
directories=$(sql "$roots;")
outside=$(sql "SELECT FILE_NAME FROM information_schema.FILES WHERE FILE_NAME LIKE '/%' AND FILE_TYPE <> 'TEMPORARY'
  AND NOT EXISTS (SELECT 1 FROM ($roots) AS roots WHERE INSTR(HEX(FILE_NAME), HEX(CONCAT(root, '/'))) = 1) LIMIT 1;")
if [ -n "$outside" ]; then failed "$outside is outside the data directory: move its tables with ALTER TABLE ... TABLESPACE"; fi
has_gtids=$(sql "SELECT @@gtid_mode = 'ON';")
hashes=$(sql "SELECT SUBSTRING_INDEX(@@tmpdir, ':', 1);")/.kubectl-stateful-hashes
rm -rf "$spool" "$hashes"
mkdir -m 700 "$spool" "$hashes"
(
  cd "$spool"
  # An exec ends only when no process has its streams open.
  exec </dev/null >/dev/null 2>log 3>&- 9<&-
  serve
) &
