# shellcheck shell=sh
# Leaves the files of three servers of MySQL or MariaDB: a primary, its replica, and that replica
# after a promotion and a restart.
cd /kubectl-stateful || exit 1
ask() { mysql -uroot -h127.0.0.1 -P"$1" -e "$2"; }
start() {
  mysqld --no-defaults --user=root --datadir="$PWD/$1" --port="$2" --server-id="$2" --log-bin=binlog \
    --socket="/dev/shm/$2" --loose-mysqlx=0 --performance-schema=0 </dev/null >/dev/null 2>&1 &
  until ask "$2" 'DO 1' 2>/dev/null; do
    kill -0 $! || exit 1
    sleep 0.5
  done
}
stop_last() { kill $! && wait $!; }

set -- --no-defaults --user=root --datadir="$PWD/primary"
if command -v mariadb-install-db; then
  mariadb-install-db "$@" --force --auth-root-authentication-method=normal
  follow="MASTER TO MASTER_HOST='127.0.0.1', MASTER_USER='root'"
else
  mysqld "$@" --initialize-insecure
  follow="REPLICATION SOURCE TO SOURCE_HOST='127.0.0.1', SOURCE_USER='root'"
fi
rm -f primary/auto.cnf
cp -a primary promoted
start primary 3306
start promoted 3307
ask 3307 "CHANGE $follow; START REPLICA; DO SLEEP(3)"
cp -a promoted replica
ask 3307 'STOP REPLICA; RESET REPLICA ALL'
stop_last
start promoted 3307
stop_last
# As in MySQL 8.0.
rm -f primary/mysql_upgrade_history
