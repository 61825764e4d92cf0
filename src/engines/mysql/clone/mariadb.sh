# Copies the primary with mariadb-backup. `send-backup.sh` describes the files in $spool.
markers=$(shift 3 && echo "$@")
server=$(command -v mariadbd || command -v mysqld)
backup=$(command -v mariadb-backup || command -v mariabackup) || failed "the image has no mariadb-backup"
files=$work/backup
chunk=/dev/shm/clone.chunk
case $spool in *[!A-Za-z0-9_./-]*) failed "the other member has sent unexpected characters" ;; esac

request_chunk() {
  number=$1 attempt_number=$2
  ask_primary "SELECT '' INTO DUMPFILE '$spool/want.$number.$attempt_number'; SELECT LOAD_FILE('$spool/chunk.$number')"
}
# Saves chunk $1, or the reason why that has failed. The sender limits the wait: it deletes the spool when it ends.
fetch_chunk() {
  attempts=0 errors=0
  while [ "$errors" -lt 10 ]; do
    attempts=$((attempts + 1))
    if error=$(request_chunk "$1" "$attempts" 2>&1 >"$chunk.$1"); then
      read -r kind _ <"$chunk.$1"
      if [ "$kind" != NULL ]; then return; fi
      sleep 0.1
    else
      errors=$((errors + 1))
      sleep 1
    fi
  done
  printf 'failed %s\n' "$(printf '%s\n' "$error" | tail -n 1)" >"$chunk.$1"
}
# Prints the stream, and saves its last chunk as $work/result. Two clients run at a time, because
# each is limited by its CPU.
read_stream() {
  current=1
  fetch_chunk 1 &
  current_pid=$!
  fetch_chunk 2 &
  next_pid=$!
  while wait "$current_pid" && read -r kind _ <"$chunk.$current" && [ "$kind" = data ]; do
    fetch_chunk $((current + 2)) &
    current_pid=$next_pid next_pid=$!
    # Without the first line, and the line feed that the client appends.
    size=$(($(stat -c %s "$chunk.$current") - 6))
    { read -r _ && dd bs=65536 count="$size" iflag=count_bytes 2>/dev/null; } <"$chunk.$current" || return
    rm "$chunk.$current"
    current=$((current + 1))
  done
  wait
  mv "$chunk.$current" "$work/result"
  # This request ends the sender.
  request_chunk $((current + 2)) 1 >/dev/null 2>&1 || true
}
receive_files() {
  mkdir "$files"
  code=0 kind=
  read_stream | mbstream -x -C "$files" 2>"$work/log" || code=$?
  if [ -e "$work/result" ]; then read -r kind reason <"$work/result"; fi
  if [ "$kind" = failed ]; then failed "no backup of $primary_host: $reason"; fi
  # After some errors, mbstream stops with the exit code 0.
  if [ "$kind:$code" != end:0 ] || [ -s "$work/log" ]; then failed "the backup is incomplete: $(tail -n 3 "$work/log")"; fi
}
run_backup() { "$backup" "$@" --target-dir="$files" >"$work/log" 2>&1 || failed "$(tail -n 4 "$work/log")"; }
# Sets $position to the GTIDs of the backup. Those in its own file lack transactions of an earlier server_id.
read_position() {
  for info in "$files"/*_binlog_info; do read -r file offset _ <"$info"; done
  case $file$offset in *[!A-Za-z0-9_.-]*) failed "the other member has sent unexpected characters" ;; esac
  position=$(ask_primary "SELECT BINLOG_GTID_POS('$file', $offset)")
  case $position in *[!0-9,-]*) failed "$primary_host has purged $file during the copy" ;; esac
}
copy_primary() {
  earlier_state=$(ask_primary 'SELECT @@gtid_binlog_state')
  receive_files
  read_position
  binlog_state=${earlier_state:+$earlier_state,}$position

  run_backup --no-defaults --prepare
  for file in "$files"/of-image-*; do
    if [ ! -e "$file" ]; then continue; fi
    name=${file##*/of-image-}
    rm -f "$files/$name"
    chmod 600 "$file"
    mv "$file" "$dir/$name"
  done
  # The backup has the options for its redo log, and for the keys of encrypted tables.
  recorded=$(cat "$files/backup-my.cnf" "$options")
  run_backup --defaults-file="$options" --move-back --force-non-empty-directories
  printf '%s\n' "$recorded" >"$options"
  # Some start scripts take these files for a request to configure replication.
  rm -f "$dir"/xtrabackup_info "$dir"/xtrabackup_binlog_* "$dir"/mariadb_backup_info "$dir"/mariadb_backup_binlog_*
  give_to_server

  start_server --skip-grant-tables
  # As on any replica, the events do not run.
  ask_copy "SET GLOBAL gtid_slave_pos = '$position'; UPDATE mysql.event SET status = 'SLAVESIDE_DISABLED', created = created WHERE status = 'ENABLED';"
  stop_server
}
