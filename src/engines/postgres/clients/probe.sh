# Prints what keeps the clients of a primary from working.
client_database=$(env_or_file POSTGRES_DB POSTGRES_DATABASE POSTGRESQL_DATABASE)
client_database=${client_database:-$admin}
# Each statement may fail alone: versions of collations need PostgreSQL 15, and accounts a superuser.
# No account is listed if a failed login could lock it, in credcheck or in a directory service.
query() {
  login_psql -F ' ' -v "admin=$admin" -v "application=$application" -v "database=$client_database" 2>/dev/null <<'SQL'
SELECT 'transaction-age', max(age(datfrozenxid)) FROM pg_database;
SELECT 'collation', regexp_replace(datname, '\s', '?', 'g'), datcollversion, coalesce(actual, 'none')
  FROM pg_database, pg_database_collation_actual_version(oid) AS actual
  WHERE datallowconn AND datcollversion <> coalesce(actual, '') ORDER BY oid DESC;
SELECT 'read-only default_transaction_read_only', datname FROM pg_db_role_setting JOIN pg_database ON oid = setdatabase, unnest(setconfig) AS setting
  WHERE setrole = 0 AND datname = :'database' AND setting ~* '^default_transaction_read_only=(on|t|y|1)';
SELECT 'account', rolname, xmin, (SELECT count(*) FROM pg_stat_activity WHERE usename = rolname AND host(client_addr) NOT IN ('127.0.0.1', '::1')
    AND backend_type = 'client backend' AND application_name <> 'kubectl-stateful' AND state IS NOT NULL),
  CASE current_setting('ssl') WHEN 'on' THEN 'require' ELSE 'disable' END
  FROM pg_authid WHERE rolname IN (:'admin', :'application') AND rolcanlogin AND rolpassword IS NOT NULL AND coalesce(rolvaliduntil > now(), true)
  AND coalesce(current_setting('credcheck.max_auth_failure', true), '0') = '0'
  AND NOT EXISTS (SELECT FROM pg_hba_file_rules WHERE auth_method IN ('ldap', 'pam', 'radius'));
SQL
}
# A rule of pg_hba.conf that admits no such login gives another error. With sslmode=prefer, libpq would try twice.
is_rejected() {
  if [ "${first_login-}" = rejected ] && [ "$account" = "$admin" ] && [ -z "$earlier_answer" ]; then return; fi
  case $(PGPASSWORD=$account_password PGSSLMODE=$ssl_mode PGSSLCERT=/nonexistent PGDATABASE=$client_database \
    psql -Xw -h "$pod_address" -U "$account" -c '' 2>&1) in
    *'password authentication failed'*) ;;
    *) return 1 ;;
  esac
}
facts=$(query) || { find_login && facts=$(query); } || exit
while read -r kind account version sessions ssl_mode; do
  if [ "$kind" != account ]; then
    printf '%s\n' "$kind $account $version $sessions"
  elif find_password "$account"; then
    test_login_once "$account" "$version" "$sessions" is_rejected
  fi
done <<FACTS
$facts
FACTS
