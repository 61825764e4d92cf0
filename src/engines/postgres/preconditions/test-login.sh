# Tests the login for replication by a new connection: an open one outlasts its password, its access rule and its certificate.
# Prints "login works", "login unused", "login untested", or "login rejected" and the error.
# On a primary with unlogged tables, the way in which it stops and the list of those tables follow.
read_role() {
  role=$(login_psql -c "SELECT CASE WHEN NOT pg_is_in_recovery() THEN 'primary'
    WHEN EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming') THEN 'streaming' END")
}
read_role 2>/dev/null || { require_login && read_role; } || exit

# Connects as the WAL receiver does, with $1 as the password in its environment.
connect_to_upstream() {
  (
    export RECEIVER_PASSWORD="$1"
    # \connect of PostgreSQL 17 has no timeout, and the upstream server may hang.
    psql_seconds=3
    login_psql -v ON_ERROR_STOP=1 2>&1 <<'END'
SELECT setting || CASE WHEN setting !~ '^postgres(ql)?://' THEN ' replication=true application_name=kubectl-stateful'
  ELSE CASE WHEN setting ~ '[?]' THEN '&' ELSE '?' END || 'replication=true&application_name=kubectl-stateful' END AS conninfo, sender_port
FROM pg_settings, pg_stat_wal_receiver WHERE name = 'primary_conninfo' \gset
\set password `printf %s "$RECEIVER_PASSWORD"`
\setenv PGPASSWORD :password
\setenv PGPORT :sender_port
\setenv PGOPTIONS
\connect -reuse-previous=off :conninfo
IDENTIFY_SYSTEM;
END
  )
}
print_rejection() {
  printf 'login rejected %s\n' "$1" | head -n 1
}
# The server may have variables and files that this script lacks, so only some errors prove that its own login would fail.
test_standby_login() {
  if reply=$(connect_to_upstream ''); then echo 'login works' && return; fi
  case $reply in
    *'no password supplied'*)
      if connect_to_upstream "$container_password" >/dev/null; then echo 'login works'; else echo 'login untested'; fi ;;
    *'client certificate'* | *'user "root"'* | *'role "root"'*) echo 'login untested' ;;
    *'password authentication failed'*) print_rejection "password authentication failed${reply#*password authentication failed}" ;;
    *'FATAL:'*'pg_hba.conf'* | *'FATAL:  role "'* | *'FATAL:'*'to start '*'sender'*) print_rejection "${reply#*FATAL:  }" ;;
    *'certificate verify failed'* | *'certificate expired'*) print_rejection 'a TLS certificate is not valid' ;;
    *) echo 'login untested' ;;
  esac
}
# Patroni and repmgr make a standby of the primary with the password in its own variables. Roles replicate, so its own server can test that.
test_primary_login() {
  replication_user=$(env_or_file PATRONI_REPLICATION_USERNAME PGUSER_STANDBY REPMGR_USERNAME)
  replication_password=$(env_or_file PATRONI_REPLICATION_PASSWORD PGPASSWORD_STANDBY REPMGR_PASSWORD)
  if [ -z "$replication_user" ] || [ -z "$replication_password" ]; then echo 'login unused' && return; fi
  read -r own_name </proc/sys/kernel/hostname
  if reply=$(PGPASSWORD=$replication_password PGOPTIONS='' psql -XAtqw -h "$own_name" -U "$replication_user" -d replication=true -c IDENTIFY_SYSTEM 2>&1); then
    echo 'login works' && return
  fi
  case $reply in
    *'password authentication failed'*) print_rejection "password authentication failed for user $replication_user" ;;
    *) echo 'login untested' ;;
  esac
}
# Every unlogged relation has such a file, which saves a connection to each database.
may_have_unlogged_tables() {
  for fork in "$own_dir"/base/*/*_init "$own_dir"/pg_tblspc/*/*/*/*_init; do
    if [ -e "$fork" ]; then return; fi
  done
  [ ! -r "$own_dir/base" ]
}
case $role in
  primary) test_primary_login ;;
  streaming) test_standby_login ;;
  *) echo 'login unused' ;;
esac
if [ "$role" != primary ] || ! may_have_unlogged_tables; then echo end && exit; fi
print_way_to_stop
