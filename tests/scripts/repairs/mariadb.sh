# shellcheck shell=bash
options=()
server() { timeout 60 mariadbd --user=mysql --datadir=/data --innodb-buffer-pool-size=32M "${options[@]}"; }
rows() { mariadb -Ne 'select count(*) from shop.orders'; }
stop() { mariadb -e shutdown; }

cp -a /var/lib/mysql-template/. /data
server >/tmp/log 2>&1 &
until mariadb -e 'create database shop' 2>/dev/null; do kill -0 $!; sleep 0.2; done
mariadb shop -e 'create table orders as select * from seq_1_to_1000'
stop
wait

head -c 52 /dev/zero >/data/aria_log_control
cures mariadb_aria 'not a valid aria control file' 1000

# The server uses tc.log only with a second transactional engine, such as Galera.
options=(--wsrep-on --wsrep-provider=/usr/lib/galera/libgalera_smm.so --wsrep-cluster-address=gcomm:// --wsrep-node-address=127.0.0.1 --binlog-format=row)
head -c 24576 /dev/zero >/data/tc.log
chown mysql /data/tc.log
cures mariadb_coordinator 'bad magic header in tc log' 1000
