# shellcheck shell=bash disable=SC2154
export PATH=$PATH:/usr/lib/postgresql/17/bin PGDATA=/data/pgdata POSTGRES_PASSWORD=new
owner() { setpriv --reuid postgres --regid postgres --clear-groups "$@"; }
control() { owner pg_ctl -s -t 200 -l /tmp/log "$@" >/dev/null 2>&1; }
sql() { psql -XAtq -U postgres -c "$1"; }
write() { sql 'INSERT INTO orders VALUES (1)'; }
failed_logins() { grep -c 'password authentication failed' /tmp/log; }
# Sets the methods for the socket and for the loopback address.
access() {
  printf '%s\n' "local all all $1" "host all all 127.0.0.1/32 $2" 'host all all all md5' >$PGDATA/pg_hba.conf
  control restart
}

chown postgres /data
owner initdb -N -A trust >/dev/null
owner openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=db -keyout $PGDATA/server.key -out $PGDATA/server.crt
printf '%s\n' ssl=on max_connections=5 shared_buffers=16MB autovacuum_naptime=1 max_prepared_transactions=1 >>$PGDATA/postgresql.conf
control start
sql "ALTER ROLE postgres PASSWORD 'old'; CREATE TABLE orders (id int)"

for socket in md5 peer; do
  access $socket md5
  status 1
  [ "$code" = 76 ]
done
for socket in md5 trust; do
  access $socket trust
  status 1
  grep 'rejected postgres' /tmp/clients
done
typed 'reset-password'
status 0

echo default_transaction_read_only=on >>$PGDATA/postgresql.conf
control reload
soon fails write
typed 'ALTER SYSTEM'
soon write
sql 'ALTER DATABASE postgres SET default_transaction_read_only = on'
typed 'ALTER DATABASE'
write

sql "UPDATE pg_database SET datcollversion = '1' WHERE datname = 'postgres'"
typed 'refresh-collation'
status 0
fails grep collation /tmp/clients

hold() { psql -X -U postgres -h 127.0.0.1 -c "$1" -c '\! sleep 600' >/dev/null 2>&1 & }
are_idle() { [ "$(grep -alE '^postgres: .* idle' /proc/[0-9]*/cmdline | wc -l)" = "$1" ]; }
hold BEGIN
hold SELECT
soon are_idle 2
typed 'pg_terminate_backend'
soon are_idle 1
for _ in 1 2 3 4; do hold SELECT; done
soon are_idle 5
fails write
typed 'end-idle-sessions' | grep 'ended: 4'
soon write

typed 'pg_stat_archiver' | grep failed_count
sql "BEGIN; INSERT INTO orders VALUES (2); PREPARE TRANSACTION 'forgotten'"
typed 'pg_prepared_xacts' | grep forgotten
sql "ROLLBACK PREPARED 'forgotten'"

# Autovacuum begins at once, so only the log shows reliably that the limit was reached.
control stop
owner pg_resetwal -x $((2046 * 1048576)) $PGDATA
owner truncate -s 256K $PGDATA/pg_xact/07FE
control start
grep -m 1 'must be vacuumed within' /tmp/log
typed 'vacuumdb' 2>/dev/null
soon write

owner touch $PGDATA/standby.signal
control restart
sql 'SELECT pg_wal_replay_pause()'
typed 'pg_wal_replay_resume'
[ "$(sql 'SELECT pg_is_wal_replay_paused()')" = f ]
