# The shell commands that symptoms.yaml and remedies.yaml suggest by name. tests/scripts/repairs.rs runs them on damaged servers.
# People read them before they type them: keep each to one short line, without apostrophes.

usage: du -hx -d 2 {mount}
lost-found: rmdir {mount}/lost+found

# pg_resetwal refuses to run as root, which is the user of the official image.
postgres-wal: rm -f $PGDATA/postmaster.pid; reset="$(command -v pg_resetwal) -f $PGDATA"; if [ $(id -u) = 0 ]; then su postgres -c "$reset"; else $reset; fi
postgres-lock: rm $PGDATA/postmaster.pid
postgres-origins: rm $PGDATA/pg_logical/replorigin_checkpoint
postgres-settings: mv $PGDATA/postgresql.auto.conf $PGDATA/postgresql.auto.conf.bad
postgres-libraries: cd $PGDATA && grep ^shared_preload_lib postgresql.auto.conf && sed -i.bad /^shared_preload_lib/d postgresql.auto.conf
postgres-limit: echo {limit} >> $PGDATA/postgresql.auto.conf
postgres-mode: chmod 0700 $PGDATA
postgres-log: tail -n 30 $(ls -t $PGDATA/log/* | head -n 1)

mariadb-coordinator: rm {data}/tc.log
mariadb-aria: rm -f {data}/aria_log.* {data}/aria_log_control

# Since Redis 7, a manifest lists several files.
redis-aof: cd {data} && echo y | $(command -v redis-check-aof || echo valkey-check-aof) --fix $(ls */*.manifest 2>/dev/null || ls *.aof)
redis-rdb: mv {data}/dump.rdb {data}/dump.rdb.bad

mongodb: mongod --repair --dbpath {data}
