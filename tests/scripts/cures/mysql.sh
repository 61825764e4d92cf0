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
typed 'GLOBAL read_only'
typed 'max_connections'
[ "$(sql 'SELECT @@read_only, @@max_connections')" = $'0\t30' ]

sql 'FLUSH BINARY LOGS'
is_purged() { typed 'PURGE' && [ "$(sql 'SHOW BINARY LOGS' | wc -l)" = 1 ]; }
soon is_purged
