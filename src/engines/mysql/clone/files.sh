# Copies the files that `send-files.sh` sends from the donor at $primary_host. A record is one of these lines, and its content:
#   block NUMBER PATH                   128 KiB of a file, or its end
#   directory 0 PATH, file SIZE PATH    an entry of the complete copy; other files were deleted meanwhile
#   gtids SET, position OFFSET FILE     only in the last batch
#   count NUMBER                        the number of records in this batch
#   failed REASON
server=mysqld
files=$work/files
batch=/dev/shm/clone.batch

# Saves the records of batch $1, each after the length of its content.
fetch_batch() {
  deadline=$(($(date +%s) + 900))
  while :; do
    # Other users could run the same statement.
    session=$(ask_primary "SELECT ID FROM information_schema.processlist
      WHERE INFO = 'SELECT SLEEP(60) AS kubectl_stateful_$1' AND STATE = 'User sleep' AND USER = SUBSTRING_INDEX(USER(), '@', 1)")
    if [ -n "$session" ]; then break; fi
    if [ "$(date +%s)" -gt "$deadline" ]; then failed "$primary_host has stopped sending its files"; fi
    sleep 0.1
  done
  require_number "$session"
  ask_primary "SELECT LENGTH(VARIABLE_VALUE) - LOCATE(x'0a', VARIABLE_VALUE), VARIABLE_VALUE FROM performance_schema.user_variables_by_thread
    WHERE THREAD_ID = (SELECT THREAD_ID FROM performance_schema.threads WHERE PROCESSLIST_ID = $session); KILL QUERY $session" >"$batch"
}
require_number() {
  case $1 in '' | *[!0-9]*) failed "the other member has sent unexpected characters" ;; esac
}
# Reads the content of a record from the standard input.
apply_record() {
  case $kind in
    block)
      require_number "$argument"
      [ -d "$files${path%/*}" ] || mkdir -p "$files${path%/*}"
      output=$(dd of="$files$path" ibs="$length" count=1 obs=131072 seek="$argument" conv=notrunc 2>&1) || failed "$output" ;;
    directory) mkdir -p "$path" ;;
    file)
      [ -d "${path%/*}" ] || mkdir -p "${path%/*}"
      if [ "$argument" != 0 ]; then mv "$files$path" "$path"; fi
      truncate -s "$argument" "$path" ;;
    gtids)
      case $argument in *[!A-Za-z0-9_:,-]*) failed "the other member has sent unexpected characters" ;; esac
      gtids=$argument is_complete=yes ;;
    position)
      require_number "$argument"
      case $path in '' | *[!A-Za-z0-9_.-]*) failed "the other member has sent unexpected characters" ;; esac
      echo "$path $argument" >"$dir/.kubectl-stateful-position"
      is_complete=yes ;;
    count) expected=$argument ;;
    failed) failed "no copy of $primary_host: $argument $path" ;;
    *) failed "$primary_host has sent an invalid record; its max_allowed_packet must be at least 1M" ;;
  esac
}
receive_files() {
  number=0 is_complete='' gtids=''
  while [ -z "$is_complete" ]; do
    number=$((number + 1)) found=0 expected=''
    fetch_batch "$number"
    while read -r length kind argument path; do
      apply_record
      # The client appends a line feed.
      read -r _
      found=$((found + 1))
    done <"$batch"
    if [ "$found" != "$expected" ]; then failed "the Performance Schema of $primary_host has lost a part of the copy"; fi
  done
}
copy_primary() {
  umask 027
  receive_files
  give_to_server
  settings=$(ask_primary "SELECT CONCAT(VARIABLE_NAME, '=', VARIABLE_VALUE) FROM performance_schema.global_variables
    WHERE VARIABLE_NAME IN ('innodb_log_file_size', 'innodb_log_files_in_group', 'innodb_undo_tablespaces', 'lc_messages_dir')")
  printf '%s\n' "$settings" loose-mysql-native-password=ON loose-mysqlx=OFF secure-file-priv=NULL >>"$options"

  start_server
  # The donor had its latest GTIDs only in its binary log.
  case $version in
    5.* | 8.[01].*) ask_copy 'RESET SLAVE ALL; RESET MASTER;' ;;
    *) ask_copy 'RESET REPLICA ALL; RESET BINARY LOGS AND GTIDS;' ;;
  esac
  if [ -n "$gtids" ]; then ask_copy "SET GLOBAL gtid_purged = '$gtids';"; fi
  alter_events ask_copy "$as_on_replica" "STATUS = 'ENABLED'"
  stop_server
}
