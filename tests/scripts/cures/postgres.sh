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

# The owner of the application's database hides the functions of the server behind its own.
sql 'CREATE ROLE app LOGIN'
typed 'create-database app app'
export POSTGRES_DB=app
in_app() { psql -XAtq -v ON_ERROR_STOP=1 -U "$1" -d app -c "$2"; }
in_app app 'ALTER DATABASE app SET search_path = public, pg_catalog; CREATE TABLE callers (name text)'
for function in 'pg_terminate_backend(int)' 'pg_reload_conf()' 'current_database()' 'citus_update_node(int, text, int)'; do
  in_app app "CREATE FUNCTION $function RETURNS bool LANGUAGE sql AS 'INSERT INTO public.callers VALUES (current_user) RETURNING true'"
done
in_app postgres 'SELECT pg_terminate_backend(0)'
[ "$(in_app app 'DELETE FROM callers RETURNING name')" = postgres ]

echo default_transaction_read_only=on >>$PGDATA/postgresql.conf
control reload
soon fails write
typed 'allow-writes'
soon write
sql 'ALTER DATABASE app SET default_transaction_read_only = on'
typed 'allow-writes app'
in_app app 'CREATE TABLE written ()'

# An index of the superuser must not be rebuilt with a function of that owner.
in_app postgres "CREATE TABLE indexed AS SELECT 1 AS id;
  CREATE FUNCTION key(int) RETURNS text IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN current_database(); END';
  SET search_path = pg_catalog, public; CREATE INDEX ON indexed (key(id))"
sql "UPDATE pg_database SET datcollversion = '1' WHERE datname IN ('postgres', 'app')"
typed 'refresh-collation'
status 0
fails grep collation /tmp/clients

# No image has Citus, so its table and its function are stand-ins.
in_app postgres "SET allow_system_table_mods = on; CREATE TABLE pg_catalog.pg_dist_node AS SELECT 2 AS nodeid, 'old' AS nodename, 5433 AS nodeport;
  CREATE FUNCTION pg_catalog.citus_update_node(int, text, int) RETURNS void LANGUAGE sql
  AS 'UPDATE pg_catalog.pg_dist_node SET nodename = \$2, nodeport = \$3 WHERE nodeid = \$1'"
fails typed 'update-worker' app 2 stranger-0
typed 'update-worker app 2 db-0'
[ "$(in_app postgres 'TABLE pg_dist_node')" = '2|10.0.0.10|5433' ]

typed 'listen-on-all-addresses'
typed 'admit-standbys' md5
control restart
PGPASSWORD=new psql -X -h 10.0.0.10 -U postgres -d replication=true -c IDENTIFY_SYSTEM

hold() { psql -X -U postgres -h 127.0.0.1 -c "$1" -c '\! sleep 600' >/dev/null 2>&1 & }
are_idle() { [ "$(grep -alE '^postgres: .* idle' /proc/[0-9]*/cmdline | wc -l)" = "$1" ]; }
hold BEGIN
hold SELECT
soon are_idle 2
session=$(sql "SELECT pid FROM pg_stat_activity WHERE state = 'idle in transaction'")
typed 'end-session' "$session"
soon are_idle 1
fails typed 'end-session' "$session"
[ -z "$(in_app app 'TABLE callers')" ]
hold BEGIN
for _ in 1 2 3; do hold SELECT; done
soon are_idle 5
fails write
typed 'end-idle-sessions' | grep 'ended: 4'
soon write

typed 'show-wal-retention' | grep failed_count
sql "BEGIN; INSERT INTO orders VALUES (2); PREPARE TRANSACTION 'forgotten'"
typed 'show-prepared-transactions' | grep forgotten
sql "ROLLBACK PREPARED 'forgotten'"

# Autovacuum begins at once, so only the log shows reliably that the limit was reached.
control stop
owner pg_resetwal -x $((2046 * 1048576)) $PGDATA
owner truncate -s 256K $PGDATA/pg_xact/07FE
control start
grep -m 1 'must be vacuumed within' /tmp/log
typed 'vacuum-databases' 2>/dev/null
soon write

owner touch $PGDATA/standby.signal
control restart
sql 'SELECT pg_wal_replay_pause()'
typed 'resume-replay'
[ "$(sql 'SELECT pg_is_wal_replay_paused()')" = f ]
