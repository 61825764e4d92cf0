# Secrets are expanded inside the container and passed to the client in its environment only.
# Connect only to the server of this container, whatever host an option file or a variable names.
unset MYSQL_HOST
client=$(command -v mariadb || command -v mysql) || no_client "no mariadb or mysql client found"
user=$(env_or_file MARIADB_ROOT_USER MYSQL_ROOT_USER)
password=$(env_or_file MARIADB_ROOT_PASSWORD MYSQL_ROOT_PASSWORD MARIADB_MASTER_ROOT_PASSWORD MYSQL_MASTER_ROOT_PASSWORD)
# The Percona Operator for MySQL mounts a file.
if [ -z "$password" ] && [ -r /etc/mysql/mysql-users-secret/root ]; then password=$(cat /etc/mysql/mysql-users-secret/root); fi
if [ -n "$password" ]; then export MYSQL_PWD="$password"; fi
server_host=localhost
run_client() { "$client" --connect-timeout=2 --batch -h "$server_host" -u "${user:-root}" "$@"; }
# The MySQL Operator sets this variable, and has a user that logs in over the socket without a password.
if [ -z "$user$password" ] && [ -n "${MYSQL_UNIX_PORT-}" ]; then
  user=localroot
  run_client -e 'SELECT 1' >/dev/null 2>&1 </dev/null || user=
fi
# Prints the standard input without the option that `start-read-only-mariadb.sh` has written.
without_read_only_option() {
  is_ours=
  while IFS= read -r line || [ -n "$line" ]; do
    case $is_ours:$line in
      *':# kubectl stateful: failed primary'*) is_ours=yes ;;
      'yes:# kubectl stateful: end') is_ours= ;;
      :*) printf '%s\n' "$line" ;;
    esac
  done
}
