# The start of a script in a helper pod that copies the primary into a new data directory. It never
# deletes a database that it has not created. $input_file has the output of `describe.sh` or
# `send-backup.sh` from the primary.
input_file=$1 primary_host=$2 primary_port=$3

wait_for_input "$input_file"
read -r version spool dir <"$input_file" || [ -n "$dir" ]
dir=${dir%/}
work=$dir/.kubectl-stateful-cloning  # exists while the copy is incomplete
cloned=$dir/.kubectl-stateful-cloned # exists until `demote.sh` has attached the server
options=$work/options.cnf
socket=/dev/shm/clone.sock

query() { "$client" "$@" --batch --skip-column-names --raw --binary-mode --default-character-set=utf8mb4 --max-allowed-packet=1G; }
tls=
ask_primary() { query ${tls:+"$tls"} --connect-timeout=5 -h "$primary_host" -P "$primary_port" -u "${user:-root}" -e "$1"; }
# The statements are on the standard input, because they may contain a password.
ask_copy() { printf '%s\n' "$1" | query --no-defaults -S "$socket" -u "${user:-root}"; }

wait_for_primary() {
  # The network of a new pod may need some seconds.
  tries=10
  until output=$(ask_primary 'SELECT 1' 2>&1); do
    tries=$((tries - 1))
    case $tries:$output in
      0:*'ERROR 1045 '* | 0:*'ERROR 1130 '*) failed "$output; let ${user:-root} log in from other pods, and resume" ;;
      0:*) failed "$output" ;;
    esac
    # Before 10.10, this client uses TLS only on request.
    case $version:$output in 10.*MariaDB*'ERROR 1045 '* | 10.*MariaDB*'ERROR 3159 '*) tls=--ssl ;; esac
    sleep 1
  done
}
# Lists the tables of users on the primary whose storage engine meets the condition $1.
tables_with_engine() {
  ask_primary "SELECT COALESCE(LEFT(GROUP_CONCAT(TABLE_SCHEMA, '.', TABLE_NAME SEPARATOR ', '), 200), '') FROM information_schema.TABLES
    WHERE ENGINE $1 AND TABLE_SCHEMA NOT IN ('mysql', 'information_schema', 'performance_schema')"
}
# Prints the directories that InnoDB and Aria use beside the data directory.
other_directories() {
  for name in innodb_data_home_dir innodb_log_group_home_dir innodb_undo_directory aria_log_dir_path; do
    values_of "$name=" <"$options" | lines_like '/*'
  done
}
give_to_server() {
  if [ "$(id -u)" != 0 ]; then return; fi
  chown -R "$owner" "$dir"
  other_directories | while read -r other; do chown -R "$owner" "$other"; done
}
# Removes the files of an earlier attempt, and writes the options on which the files of the primary depend.
prepare_directories() {
  if [ -e "$dir/mysql" ] && [ ! -e "$work" ]; then failed "$dir is not empty"; fi
  mkdir -p "$work"
  for file in "$dir"/* "$work"/*; do
    if [ "${file##*/}" != lost+found ]; then rm -rf "$file"; fi
  done

  settings=$(ask_primary "SHOW GLOBAL VARIABLES WHERE Value <> '' AND Variable_name IN ('lower_case_table_names', 'plugin_dir',
    'character_set_server', 'character_set_filesystem', 'collation_server', 'innodb_page_size', 'innodb_data_file_path',
    'innodb_data_home_dir', 'innodb_log_group_home_dir', 'innodb_undo_directory', 'innodb_directories', 'aria_log_dir_path', 'aria_block_size')")
  printf '%s\n' '[mysqld]' "datadir=$dir" "tmpdir=$work" >"$options"
  printf '%s\n' "$settings" | while read -r name value; do
    # mariadb-backup would resolve a relative path in the backup.
    case $name:$value in
      *:./) ;;
      *_home_dir:[!/]* | *_directory:[!/]*) printf '%s\n' "$name=$dir/$value" ;;
      *) printf '%s\n' "$name=$value" ;;
    esac
  done >>"$options"
  if [ "$(id -u)" = 0 ]; then
    # The images of Bitnami create this user only when they start as root.
    if id mysql >/dev/null 2>&1; then owner=mysql:; else owner=root:; fi
    echo "user=${owner%:}" >>"$options"
  fi
  other_directories | while read -r other; do
    mkdir -p "$other"
    rm -rf "$other"/ibdata* "$other"/ib_* "$other"/undo* "$other"/aria_log* "$other/#ib_"* "$other/#innodb_redo"
  done
  give_to_server
}
server_errors() { lines_like '*ERROR*' <"$work/log" | head -n 3; }
# Starts $server with these arguments. It accepts no clients, runs no events and writes no binary log.
start_server() {
  rm -f "$work/pid"
  "$server" --defaults-file="$options" --socket="$socket" --pid-file="$work/pid" --skip-networking --skip-log-bin --server-id=1 \
    --relay-log=clone-relay --loose-skip-slave-start --loose-skip-replica-start --event-scheduler=OFF \
    --innodb-buffer-pool-load-at-startup=OFF --innodb-buffer-pool-dump-at-shutdown=OFF "$@" >"$work/log" 2>&1 </dev/null &
  server_pid=$!
  # The timeout of the step limits the crash recovery.
  until [ -S "$socket" ] && [ -e "$work/pid" ]; do
    kill -0 "$server_pid" 2>/dev/null || failed "the server does not start: $(server_errors)"
    sleep 0.1
  done
}
stop_server() {
  kill -TERM "$server_pid"
  wait "$server_pid" || failed "the server has not stopped cleanly: $(server_errors)"
  rm -f "$dir"/clone-relay.*
}
