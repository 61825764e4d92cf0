# Gives a user the password that the pod has for it. Its accounts for single hosts keep theirs.
account=${1:-$admin}

find_password "$account" || failed "the pod has no password for $account, or that has a control character"
log_in 'SELECT VERSION()' || failed "$reply"
new_password="\"$(escaped "$account_password")\""
case $reply in *-MariaDB*) new_password="PASSWORD($new_password)" ;; esac
hosts=$(run_client --skip-column-names -e "SELECT Host FROM mysql.user WHERE User = '$account' AND Host IN $usual_hosts AND $uses_password" </dev/null)
[ -n "$hosts" ] || failed "$account has no account with a password"
# With --skip-grant-tables, accounts can be changed only after a FLUSH.
print_statements() {
  echo "SET SESSION sql_mode = '', lock_wait_timeout = 10; SET SESSION TRANSACTION READ WRITE; FLUSH LOCAL PRIVILEGES;"
  for host in $hosts; do printf '%s\n' "SET PASSWORD FOR '$account'@'$host' = $new_password;"; done
}
# The client prints a failed statement before its error, and a syntax error quotes it.
if ! reply=$(print_statements | run_client 2>&1); then
  reply=${reply##*ERROR }
  failed "ERROR ${reply%% near *}"
fi
echo "$account now has the password of the pod"
