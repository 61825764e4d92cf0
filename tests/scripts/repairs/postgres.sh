# shellcheck shell=bash
export PATH=/usr/lib/postgresql/17/bin:$PATH PGDATA=/data/pgdata PGUSER=postgres PGHOST=/tmp
as_postgres() { setpriv --reuid postgres --regid postgres --clear-groups "$@"; }
server() { as_postgres timeout 60 postgres -k /tmp; }
rows() { psql -XAtc 'select count(*) from orders'; }
stop() { as_postgres pg_ctl -s stop; }

chown postgres /data
as_postgres initdb --no-sync -A trust >/dev/null
echo 'create table orders as select generate_series(1, 1000)' | as_postgres postgres --single >/dev/null

for file in "$PGDATA"/pg_wal/0*; do dd if=/dev/zero of="$file" bs=1M count=16 status=none; done
cures postgres_wal 'could not locate a valid checkpoint record' 1000
as_postgres touch $PGDATA/postmaster.pid
cures postgres_lock 'postmaster.pid" is empty' 1000
head -c 8 /dev/zero >$PGDATA/pg_logical/replorigin_checkpoint
cures postgres_origins 'replication checkpoint has wrong magic' 1000
for line in 'work_mem = much' 'no such line ='; do
  echo "$line" >>$PGDATA/postgresql.auto.conf
  cures postgres_settings 'auto.conf" contains errors' 1000
done
echo "shared_preload_libraries = 'typo'" >>$PGDATA/postgresql.auto.conf
chown postgres $PGDATA/postgresql.auto.conf
chmod 600 $PGDATA/postgresql.auto.conf
cures postgres_libraries 'could not access file' 1000
chmod 2770 $PGDATA
cures postgres_mode 'has invalid permissions' 1000
as_postgres postgres --single -c max_connections=200 </dev/null >/dev/null
touch $PGDATA/standby.signal
cures postgres_limit 'is a lower setting than on the' 1000
