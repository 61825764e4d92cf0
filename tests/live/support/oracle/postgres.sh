# shellcheck shell=bash
# PostgreSQL for oracle.sh. The pod of the client is also the backup server: it has the archive, a base backup, and a pg_receivewal.
export PGUSER=${PGUSER-postgres} PGPASSWORD=$ADMIN_PASSWORD PGDATABASE=postgres PGCONNECT_TIMEOUT=10

# A node that loses power closes no connection.
REPLICATION="host=$ROUTE user=replicator password=not-a-secret-either connect_timeout=3 tcp_user_timeout=5000 keepalives_idle=2 keepalives_interval=1"

# The slots of members end with an ordinal.
OUTSIDE_SLOTS="pg_replication_slots slot WHERE slot_name !~ '_[0-9]+\$' AND NOT temporary"

# These settings name other members, have an effect only on a standby, or are records of the plugin.
BY_ROLE='primary_conninfo|primary_slot_name|synchronized_standby_slots|sync_replication_slots|hot_standby_feedback|kubectl_stateful[.].*'

query() { psql -XAtq -F $'\t' -v ON_ERROR_STOP=1 -h "$@"; }
session() { PGPASSWORD=$USER_PASSWORD exec psql -XAtq -h "$ROUTE" -U store; }
write() { echo "INSERT INTO written VALUES ($1) RETURNING n;"; }
numbers() { query "$1" <<<'SELECT n FROM store.written'; }
log_in() { PGPASSWORD=$USER_PASSWORD query "$ROUTE" -U "$1" <<<'SELECT 1'; }

create() {
  query "$ROUTE" <data
  mkdir archive received
  echo 0 >archive-delay
  background perl archive.pl
  background receive_wal
}

receive_wal() {
  while sleep 1; do pg_receivewal -d "$REPLICATION" -S barman -D received --no-loop --status-interval 1 || true; done
}

# The token stands for the credentials that such commands often have. repmgr would clone single quotes unescaped.
archive_on() { # HOST
  local send="exec 3<>/dev/tcp/$ADDRESS/9000 && echo %f \$(wc -c <%p) >&3 && cat %p >&3 && read -r stored <&3"
  query "$1" -v command="TOKEN=not-a-secret-of-the-archive bash -c \"$send\"" <<<"ALTER SYSTEM SET archive_command = :'command'; SELECT pg_reload_conf()"
}

# `set -e` does not apply in a condition, and a failed query must not count as a lost slot.
has_slot() {
  local found
  found=$(query "$ROUTE" <<<"SELECT 1 FROM pg_replication_slots WHERE slot_name = 'barman'") || exit
  [ -n "$found" ]
}

# Without these rules, the contractor would get in, and the auditor would not.
configure() { # ROUND
  query "$ROUTE" <<SQL
CREATE ROLE auditor_$1 LOGIN;
CREATE ROLE contractor_$1 LOGIN PASSWORD '$USER_PASSWORD';
COPY (SELECT WHERE false) TO PROGRAM 'sed -i -e "1i host all auditor_$1 all trust" -e "1i host all contractor_$1 all reject" pg_hba.conf';
ALTER SYSTEM SET work_mem = '$((8 + $1))MB';
ALTER SYSTEM SET timezone = 'Asia/Tokyo';
SQL
  archive_on "$ROUTE"
  if ! has_slot; then
    rm -f received/*
    query "$ROUTE" <<<"SELECT pg_create_physical_replication_slot('barman', true)"
  fi
  rm -rf backup
  timeout 120 pg_basebackup -d "$REPLICATION" -D backup --format tar --wal-method none --checkpoint fast --no-sync --no-manifest
}

# The archive is slow until the next observation.
delay_archive() { # FILES SECONDS-FOR-EACH
  echo "$2" >archive-delay
  for _ in $(seq "$1"); do echo "SELECT pg_logical_emit_message(true, 'filler', ''); SELECT pg_switch_wal();"; done | query "$ROUTE"
}

checksums() {
  query "$1" <<'SQL'
SET timezone = 'UTC';
SELECT format('SELECT %L, md5(string_agg(t::text, '','' ORDER BY t::text)) FROM store.%I t', relname, relname)
FROM pg_class WHERE relnamespace = 'store'::regnamespace AND relkind IN ('r', 'm') AND relname <> 'written' \gexec
SELECT 'large objects', md5(string_agg(data, '' ORDER BY loid, pageno)) FROM pg_largeobject;
SELECT proname, md5(prosrc) FROM pg_proc WHERE pronamespace = 'store'::regnamespace;
SQL
}

unpack_backup() {
  local file oid
  rm -rf restored
  mkdir restored
  mkdir -m 700 restored/data
  tar -xf backup/base.tar -C restored/data --exclude tablespace_map
  for file in backup/[0-9]*.tar; do
    [ -e "$file" ] || continue
    oid=$(basename "$file" .tar)
    mkdir "restored/$oid"
    tar -xf "$file" -C "restored/$oid"
    ln -sfn "$PWD/restored/$oid" "restored/data/pg_tblspc/$oid"
  done
  : >restored/data/postgresql.auto.conf
  : >restored/data/recovery.signal
  echo 'local all all trust' >restored/data/pg_hba.conf
  cat >restored/data/postgresql.conf <<END
restore_command = 'cp $PWD/archive/%f %p'
listen_addresses = ''
unix_socket_directories = '$PWD/restored'
hot_standby = off
max_prepared_transactions = 5
fsync = off
shared_buffers = 8MB
END
}

has_opened_or_ended() { pg_isready -q -h "$PWD/restored" || ! kill -0 "$1"; }

# Replays the whole archive on the base backup, and compares the result with the primary.
restore() {
  local server names
  unpack_backup
  postgres -D restored/data >restore.log 2>&1 &
  server=$!
  if wait_until has_opened_or_ended "$server" && numbers "$PWD/restored" | sort >stored; then
    names=$(deviations "$PWD/restored")
    if [ -z "$names" ]; then echo complete; else echo "differs in $names"; fi
  else
    echo "does not open: $(grep -m 1 -E 'FATAL.*(WAL|recovery|timeline|checkpoint)|PANIC' restore.log)"
  fi
  kill -QUIT "$server" || true
  wait "$server" || true
  rm -rf restored
}

describe() { # MEMBER...
  local member segment outcome
  query "$ROUTE" <<SQL | tee described
SELECT 'setting', name, setting FROM pg_settings WHERE name !~ '^($BY_ROLE)\$';
SELECT 'login', 'pg_hba.conf', string_agg(concat_ws(' ', type, database, user_name, address, netmask, auth_method, options), '; ' ORDER BY line_number)
FROM pg_hba_file_rules;
SELECT 'login', rolname, md5(account::text) FROM pg_authid account WHERE rolcanlogin;
SELECT 'consumer', slot_name, slot_type FROM $OUTSIDE_SLOTS AND slot_name <> 'barman';
SQL
  # Patroni, which sets cluster_name, advances its slots on all members. PostgreSQL has the column `synced` since version 17.
  for member; do
    query "${member#*=}" <<SQL || fact replica "${member%=*}" 'does not respond'
SELECT 'replica', slot_name || ' on ${member%=*}', 'retains WAL' FROM $OUTSIDE_SLOTS
AND pg_is_in_recovery() AND current_setting('cluster_name') = '' AND NOT to_jsonb(slot) @> '{"synced": true}';
SQL
  done

  echo 0 >archive-delay
  segment=$(query "$ROUTE" <<<'SELECT pg_walfile_name(pg_switch_wal())')
  if has_slot && wait_until test -e "received/$segment"; then
    fact consumer barman receives
    find received -type f ! -newer "received/$segment" ! -name "$segment" ! -name '*.*' -delete
  else
    fact consumer barman 'is cut off'
  fi
  if grep -q 'archive_command.*/dev/tcp' described && wait_until test -e "archive/$segment"; then
    outcome=$(restore)
    fact archive restore "$outcome"
  else
    fact archive restore 'gets no new WAL'
  fi
}
