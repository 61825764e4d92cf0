# Ends the script unless the standby $standby confirms new WAL now. A connection that hangs counts
# as streaming for a minute, and Patroni would promote that standby without the last transactions.
require_streaming() {
  standby=$1
  login_psql -c '' 2>/dev/null || find_login || exit_on_error "$login_code" "$login_errors"
  # The commit of a transaction with an ID writes WAL, also if no client does.
  before=$(login_psql -c 'SELECT pg_current_wal_lsn() FROM txid_current()') || again
  for pause in 0.2 0.3 0.5 1 2 0; do
    # Any standby can connect under that name, so all that have it must confirm.
    confirmed=$(login_psql -c "SELECT 1 FROM pg_stat_replication WHERE application_name = '$standby'
      HAVING bool_and((flush_lsn > '$before') IS TRUE)") || again
    if [ -n "$confirmed" ]; then return; fi
    sleep "$pause"
  done
  failed "$standby has not confirmed the latest WAL within 4 s, so no switchover was requested"
}
