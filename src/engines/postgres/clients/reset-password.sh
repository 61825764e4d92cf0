# Gives a user the password that the pod has for it.
account=${1:-$admin}

find_password "$account" || failed "the pod has no password for $account"
find_login || failed "$login_errors"
# The statement must reach neither the log nor the statistics.
export NEW_PASSWORD="$account_password" PGOPTIONS='-c default_transaction_read_only=off -c log_statement=none -c log_min_error_statement=panic
  -c log_min_duration_statement=-1 -c pg_stat_statements.track_utility=off -c pgaudit.log=none -c search_path=pg_catalog -c lock_timeout=10s'
login_psql -v ON_ERROR_STOP=1 -v VERBOSITY=terse -v "account=$account" <<'SQL' || exit
SELECT count(set_config(name, '0', false)) FROM pg_settings WHERE name IN ('log_statement_sample_rate', 'log_transaction_sample_rate') \gset
\set password `printf %s "$NEW_PASSWORD"`
ALTER ROLE :"account" PASSWORD :'password';
SQL
echo "$account now has the password of the pod"
