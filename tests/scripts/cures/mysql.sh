# shellcheck shell=bash disable=SC2154
client=$(command -v mariadb || command -v mysql)
sql() { MYSQL_PWD=old "$client" --no-defaults -h 127.0.0.1 -u root -BN -e "$1"; }
failed_logins() { grep -c "Access denied for user 'root'" /tmp/log; }

export HOME=/tmp MYSQL_ROOT_PASSWORD=old
MYSQL_INITDB_SKIP_TZINFO=1 docker-entrypoint.sh mysqld --log-bin=binlog --max-connections=20 --innodb-buffer-pool-size=32M \
  --loose-log-error-verbosity=3 >/tmp/log 2>&1 &
soon sql 'DO 0'
status 0
[ "$code" = 0 ]

MYSQL_ROOT_PASSWORD=new status 1
[ "$code" = 76 ]
sql "CREATE USER dba@localhost IDENTIFIED BY 'other'; GRANT ALL ON *.* TO dba@localhost"
printf '[client]\nuser=dba\npassword=other\n' >/tmp/.my.cnf
status 1
[ "$code" = 0 ]
rm /tmp/.my.cnf

# Only MySQL creates a certificate by itself.
if [ "${client##*/}" = mysql ]; then
  sql 'ALTER USER root@localhost REQUIRE SSL'
  status 0
  [ "$code" = 0 ]
fi

sql 'SET GLOBAL read_only = ON'
typed 'allow-writes read_only'
typed 'set-max-connections 30'
[ "$(sql 'SELECT @@read_only, @@max_connections')" = $'0\t30' ]

sql 'FLUSH BINARY LOGS'
is_purged() { typed 'purge-binary-logs' && [ "$(sql 'SHOW BINARY LOGS' | wc -l)" = 1 ]; }
soon is_purged

sql 'SELECT SLEEP(600)' >/dev/null 2>&1 &
sleeper() { sql "SELECT ID FROM information_schema.processlist WHERE INFO LIKE 'SELECT SLEEP%'" | grep .; }
soon sleeper
typed 'end-session' "$(sleeper)"
soon fails sleeper
fails typed 'end-session' 999999

if [ "${client##*/}" = mysql ]; then as_on_replica=REPLICA; else as_on_replica=SLAVE; fi
sql "CREATE DATABASE shop; CREATE USER app;
  CREATE DEFINER = app EVENT shop.nightly ON SCHEDULE EVERY 1 DAY DISABLE ON $as_on_replica DO DO 1;
  CREATE DEFINER = app EVENT shop.retired ON SCHEDULE EVERY 1 DAY DISABLE ON $as_on_replica DO DO 1"
typed 'enable-events' shop.nightly
[ "$(sql "SELECT EVENT_NAME, DEFINER, @@event_scheduler FROM information_schema.events WHERE STATUS = 'ENABLED'")" = $'nightly\tapp@%\tON' ]
fails typed 'enable-events' shop.missing

# The others are for MySQL alone.
[ "${client##*/}" = mysql ] || exit 0
origin=3e11fa47-71ca-11e1-9e33-c80aa9429562
typed 'record-empty-transactions' $origin 3 5
sql 'SELECT @@gtid_executed' | grep "$origin:3-5"

fails typed 'become-group-primary'
sql "INSTALL PLUGIN group_replication SONAME 'group_replication.so'; SET GLOBAL group_replication_group_name = UUID(),
  GLOBAL group_replication_local_address = '127.0.0.1:33061', GLOBAL group_replication_bootstrap_group = ON; START GROUP_REPLICATION"
soon typed 'become-group-primary'
typed 'become-group-primary' | grep 'already the current group primary'
