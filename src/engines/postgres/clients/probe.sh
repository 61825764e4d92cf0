# Prints what keeps the clients of a primary from working.
named_database=$(env_or_file POSTGRES_DB POSTGRES_DATABASE POSTGRESQL_DATABASE)
client_database=${named_database:-$admin}
# Each statement may fail alone: versions of collations need PostgreSQL 15, and accounts a superuser.
# No account is listed if a failed login could lock it, in credcheck or in a directory service.
query() {
  login_psql -F ' ' -v "admin=$admin" -v "application=$application" -v "database=$client_database" -v "named=$named_database" 2>/dev/null <<'SQL'
SELECT 'transaction-age', max(age(datfrozenxid)) FROM pg_database;
SELECT 'collation', regexp_replace(datname, '\s', '?', 'g'), datcollversion, coalesce(actual, 'none')
  FROM pg_database, pg_database_collation_actual_version(oid) AS actual
  WHERE datallowconn AND datcollversion <> coalesce(actual, '') ORDER BY oid DESC;
SELECT 'read-only default_transaction_read_only', datname FROM pg_db_role_setting JOIN pg_database ON oid = setdatabase, unnest(setconfig) AS setting
  WHERE setrole = 0 AND datname = :'database' AND setting ~* '^default_transaction_read_only=(on|t|y|1)';
-- The images create it only together with the data directory.
SELECT 'missing-database', :'named', coalesce((SELECT rolname FROM pg_roles WHERE rolname = :'application'), current_user)
  WHERE :'named' <> '' AND NOT EXISTS (SELECT FROM pg_database WHERE datname = :'named')
  AND NOT EXISTS (SELECT FROM pg_stat_activity WHERE host(client_addr) NOT IN ('127.0.0.1', '::1') AND backend_type = 'client backend');
SELECT 'errors checksum_failures', sum(checksum_failures) FROM pg_stat_database
  HAVING max(checksum_last_failure) > now() - interval '1 day';
-- Advisory locks elect leaders, and a concurrent index build waits for a virtual transaction ID: both may last.
SELECT 'locks', waiting, extract(epoch FROM now() - since)::int, 'holder', holder.pid, CASE holder.state WHEN 'active' THEN 'active' ELSE 'idle' END,
    extract(epoch FROM now() - coalesce(holder.xact_start, holder.state_change))::int, coalesce(regexp_replace(holder.usename, '\s', '?', 'g'), '?')
  FROM (SELECT pid, count(*) OVER () AS waiting, coalesce((to_jsonb(lock) ->> 'waitstart')::timestamptz, query_start) AS since
    FROM pg_locks AS lock JOIN pg_stat_activity USING (pid) WHERE NOT granted AND locktype NOT IN ('advisory', 'virtualxid')
    ORDER BY since LIMIT 1) AS oldest
  LEFT JOIN LATERAL (SELECT * FROM pg_stat_activity WHERE pid = ANY (pg_blocking_pids(oldest.pid))
    ORDER BY (wait_event_type = 'Lock') IS TRUE, xact_start LIMIT 1) AS holder ON true;
SELECT 'citus', datname FROM pg_database, pg_settings
  WHERE name = 'citus.version' AND datallowconn AND NOT datistemplate AND datname ~ '^[[:alnum:]_]+$' LIMIT 10;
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
# Queries of Citus fail if the coordinator has a wrong address of a worker. Exit code 2 is no response at all.
test_workers() { # DATABASE
  login_psql -d "$1" -F ' ' -c "SELECT nodeid, groupid, nodename, nodeport FROM pg_dist_node
    WHERE isactive AND noderole = 'primary' AND groupid <> 0 AND (SELECT groupid FROM pg_dist_local_group) = 0 LIMIT 100" 2>/dev/null </dev/null | {
    while read -r node group host port; do
      { pg_isready -q -t 2 -h "$host" -p "$port" -U "$admin" -d "$1"; [ $? != 2 ] || echo "unreachable-worker $1 $node $group $host $port"; } &
    done
    wait
  }
}
facts=$(query) || { find_login && facts=$(query); } || exit
while read -r kind account version sessions ssl_mode; do
  if [ "$kind" = citus ]; then
    test_workers "$account"
  elif [ "$kind" != account ]; then
    printf '%s\n' "$kind $account $version $sessions${ssl_mode:+ $ssl_mode}"
  elif find_password "$account"; then
    test_login_once "$account" "$version" "$sessions" is_rejected
  fi
done <<FACTS
$facts
FACTS
