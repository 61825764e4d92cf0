# Prints what keeps the clients of a primary from working.
log_in "SELECT VERSION(); SHOW GLOBAL VARIABLES WHERE Value = 'ON'
  AND Variable_name IN ('read_only', 'tx_read_only', 'transaction_read_only', 'require_secure_transport')" || exit
for setting in read_only transaction_read_only tx_read_only; do
  case $reply in *[[:space:]]"$setting"[[:space:]]*) echo "read-only $setting" && break ;; esac
done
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
