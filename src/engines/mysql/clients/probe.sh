# Prints what keeps the clients of a primary from working.
log_in "SELECT VERSION(); SHOW GLOBAL VARIABLES WHERE Value = 'ON'
  AND Variable_name IN ('read_only', 'tx_read_only', 'transaction_read_only', 'require_secure_transport')" || exit
for setting in read_only transaction_read_only tx_read_only; do
  case $reply in *[[:space:]]"$setting"[[:space:]]*) echo "read-only $setting" && break ;; esac
done
# The holder of a metadata lock is known only with instruments that MariaDB does not enable. Only MySQL 8 counts errors with their times.
run_client --skip-column-names --force <<'SQL' 2>/dev/null
SET SESSION lock_wait_timeout = 1;
SELECT 'locks', COUNT(*), MAX(COALESCE(TIMESTAMPDIFF(SECOND, t.trx_wait_started, NOW()), p.TIME)),
  (SELECT CONCAT_WS(' ', 'suspect', p.ID, IF(p.COMMAND = 'Sleep', 'idle', 'active'), TIMESTAMPDIFF(SECOND, t.trx_started, NOW()), REPLACE(p.USER, ' ', '?'))
    FROM information_schema.innodb_trx AS t JOIN information_schema.processlist AS p ON p.ID = t.trx_mysql_thread_id
    WHERE t.trx_state <> 'LOCK WAIT' AND COALESCE(p.STATE, '') NOT LIKE 'Waiting for % lock' ORDER BY t.trx_started LIMIT 1)
  FROM information_schema.processlist AS p LEFT JOIN information_schema.innodb_trx AS t ON t.trx_mysql_thread_id = p.ID
  WHERE p.STATE LIKE 'Waiting for % lock' OR t.trx_state = 'LOCK WAIT' HAVING COUNT(*) > 0;
SELECT 'errors', ERROR_NAME, SUM_ERROR_RAISED FROM performance_schema.events_errors_summary_global_by_error
  WHERE LAST_SEEN > NOW() - INTERVAL 5 MINUTE AND SUM_ERROR_RAISED >= 3 AND ERROR_NAME IN ('ER_RECORD_FILE_FULL', 'ER_DISK_FULL_NOWAIT',
  'ER_OUT_OF_RESOURCES', 'ER_OUTOFMEMORY', 'ER_OUT_OF_SORTMEMORY', 'ER_CANT_CREATE_THREAD', 'ER_CANT_OPEN_FILE', 'ER_CRASHED_ON_USAGE',
  'ER_CON_COUNT_ERROR', 'ER_HOST_IS_BLOCKED', 'ER_NET_PACKET_TOO_LARGE', 'ER_MAX_PREPARED_STMT_COUNT_REACHED', 'ER_TRANS_CACHE_FULL');
SQL
case $reply in *require_secure_transport*) needs_tls=1 ;; *) needs_tls="ssl_type = 'ANY'" ;; esac
# An account that failed logins can lock is not tested.
case $reply in
  *-MariaDB*)
    version="(SELECT JSON_VALUE(Priv, '\$.password_last_changed') FROM mysql.global_priv WHERE User = u.User AND Host = u.Host)"
    is_testable="@@max_password_errors = 4294967295 AND (ssl_type = '' OR @@have_ssl = 'YES')" options=--skip-ssl-verify-server-cert tls_option=--ssl ;;
  *)
    version='UNIX_TIMESTAMP(password_last_changed)' options=--loose-get-server-public-key tls_option=--ssl-mode=REQUIRED
    is_testable="TRUE /*!80019 AND COALESCE(JSON_EXTRACT(User_attributes, '\$.Password_locking.failed_login_attempts'), 0) = 0 */" ;;
esac
if [ "${first_login-}" = rejected ]; then admin_password=; fi
names="''"
for account in "$admin" "$application"; do
  if find_password "$account"; then names="$names, '$account'"; fi
done
# The server gives the same error for a wrong password, host or certificate. So an account is tested only
# if it admits all hosts without a certificate, and no other one may take precedence.
accounts=$(run_client --skip-column-names -e "SET SESSION lock_wait_timeout = 1;
  SELECT User, $version, (SELECT COUNT(*) FROM information_schema.processlist AS p
    WHERE BINARY p.USER = BINARY u.User AND p.COMMAND <> 'Connect' AND p.HOST NOT REGEXP '^(localhost|127[.]0[.]0[.]1|::1)'), $needs_tls
  FROM mysql.user AS u WHERE User IN ($names) AND Host = '%' AND ssl_type IN ('', 'ANY') AND $uses_password AND $is_testable
  AND NOT EXISTS (SELECT 1 FROM mysql.user WHERE User IN ('', u.User) AND Host NOT IN $usual_hosts AND authentication_string <> u.authentication_string);
  SELECT @@port" </dev/null) || exit
port=${accounts##*[!0-9]}
# A password in an option file would take precedence.
is_rejected() {
  if [ "$needs_tls" = 1 ]; then set -- "$tls_option"; fi
  case $(MYSQL_PWD=$account_password MYSQL_TEST_LOGIN_FILE=/nonexistent "$client" --no-defaults --connect-timeout=2 "$options" "$@" \
    -h "$pod_address" -P "$port" -u "$account" -e 'DO 0' 2>&1) in
    *'ERROR 1045 '*) ;;
    *) return 1 ;;
  esac
}
while read -r account version sessions needs_tls; do
  if find_password "$account"; then test_login_once "$account" "$version" "$sessions" is_rejected; fi
done <<ACCOUNTS
$accounts
ACCOUNTS
