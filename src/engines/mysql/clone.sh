# Runs in a helper pod: loads a dump of the primary into a new data directory. It never deletes a
# database that it has not created. $input_file has the output of `describe.sh` from the primary.
input_file=$1 primary_host=$2 primary_port=$3

wait_for_input "$input_file"
read -r version _ dir <"$input_file" || [ -n "$dir" ]
dir=${dir%/}
# The first exists while the directory is incomplete, the second until `demote.sh` has attached the server.
work=$dir/.kubectl-stateful-cloning cloned=$dir/.kubectl-stateful-cloned socket=/dev/shm/clone.sock
at_primary() { "$@" -h "$primary_host" -P "$primary_port" -u "${user:-root}"; }
ask_primary() { at_primary "$client" --connect-timeout=5 --batch --skip-column-names -e "$1"; }
at_clone() { MYSQL_PWD='' "$client" --no-defaults --binary-mode --max-allowed-packet=1G --batch --skip-column-names -S "$socket" -u root "$@"; }

load() {
  # The network of a new pod may need some seconds.
  tries=10
  until output=$(ask_primary 'SELECT 1' 2>&1); do
    tries=$((tries - 1))
    if [ "$tries" = 0 ]; then failed "$output"; fi
    sleep 1
  done
  # A data directory keeps these settings for ever.
  fixed=$(ask_primary "SELECT CONCAT('--lower-case-table-names=', @@lower_case_table_names, ' --innodb-page-size=', @@innodb_page_size)")

  if [ -e "$dir/mysql" ] && [ ! -e "$work" ]; then failed "$dir is not empty"; fi
  mkdir -p "$work"
  for file in "$dir"/*; do
    if [ "${file##*/}" != lost+found ]; then rm -rf "$file"; fi
  done
  rm -f "$work/failed"
  if [ "$(id -u)" = 0 ]; then
    chown mysql: "$dir" "$work"
    fixed="$fixed --user=mysql"
  fi

  state='' has_gtids=1
  # shellcheck disable=SC2086 # several words
  case $version in
    *MariaDB*)
      server=$(command -v mariadbd || command -v mysqld) dump=$(command -v mariadb-dump || command -v mysqldump)
      position='--gtid --master-data=1 --ignore-table=mysql.gtid_slave_pos'
      versioned=$(ask_primary "SELECT COUNT(*) FROM information_schema.TABLES WHERE TABLE_TYPE = 'SYSTEM VERSIONED'")
      if [ "$versioned" != 0 ]; then
        case $("$dump" --help) in
          *dump-history*) ;;
          *) failed "a dump would lack the history of system-versioned tables: that needs MariaDB 10.11" ;;
        esac
        position="$position --dump-history"
      fi
      state=$(ask_primary 'SELECT @@gtid_binlog_state')
      attempt "$(command -v mariadb-install-db || command -v mysql_install_db)" --no-defaults --datadir="$dir" --tmpdir="$work" $fixed \
        --auth-root-authentication-method=normal --skip-test-db --force ;;
    *)
      server=mysqld dump=mysqldump
      case $version in 5.* | 8.0.1* | 8.0.2[0-5]*) source=master change='MASTER TO MASTER' ;; *) source=source change='REPLICATION SOURCE TO SOURCE' ;; esac
      has_gtids=$(ask_primary "SELECT @@gtid_mode = 'ON'")
      if [ "$has_gtids" = 1 ]; then position="--set-gtid-purged=ON --$source-data=2"; else position="--set-gtid-purged=OFF --$source-data=1"; fi
      attempt mysqld --no-defaults --initialize-insecure --datadir="$dir" --tmpdir="$work" $fixed
      fixed="$fixed --loose-mysqlx=OFF" ;;
  esac
  # shellcheck disable=SC2086 # several words
  "$server" --no-defaults --datadir="$dir" --tmpdir="$work" $fixed --socket="$socket" --pid-file="$work/pid" --skip-networking --skip-log-bin \
    --server-id=1 --relay-log=clone-relay --event-scheduler=OFF --performance-schema=OFF --max-allowed-packet=1G \
    --innodb-flush-log-at-trx-commit=0 >"$work/log" 2>&1 </dev/null &
  pid=$!
  until at_clone -e 'SELECT 1' >/dev/null 2>&1; do
    kill -0 "$pid" 2>/dev/null || failed "the server does not start: $(tail -n 3 "$work/log")"
    sleep 0.2
  done

  # The dump sets the position of this source.
  if [ "$has_gtids" = 0 ]; then at_clone -e "CHANGE ${change}_HOST = 'none'"; fi
  # shellcheck disable=SC2086 # several words
  { at_primary "$dump" --all-databases --single-transaction --routines --events --hex-blob --max-allowed-packet=1G $position ||
    : >"$work/failed"; } | at_clone || failed "the dump cannot be loaded"
  if [ -e "$work/failed" ]; then failed "the dump of $primary_host is incomplete"; fi
  case $version in *MariaDB*)
    # As on any replica, the events do not run.
    position=$(at_clone -e "RESET SLAVE ALL; UPDATE mysql.event SET status = 'SLAVESIDE_DISABLED' WHERE status = 'ENABLED'; SELECT @@gtid_slave_pos")
    state=${state:+$state,}$position ;;
  esac
  if [ "$has_gtids" = 0 ]; then
    if [ "$source" = master ]; then replica=SLAVE; else replica=REPLICA; fi
    status=$(at_clone -e "SHOW $replica STATUS; RESET $replica ALL")
    printf '%s\n' "$status" | cut -f 6,7 >"$dir/.kubectl-stateful-position"
  fi
  kill -TERM "$pid"
  wait "$pid" || failed "the server has not stopped cleanly: $(tail -n 3 "$work/log")"
  rm -f "$dir"/clone-relay.*
  printf '%s\n' "$state" >"$work/state"
  sync
  mv "$work/state" "$cloned"
}

if [ ! -e "$cloned" ]; then load; fi
rm -rf "$work"
