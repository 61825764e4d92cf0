# Secrets are expanded inside the container and passed to the client in its environment only.
# Connect only to the server of this container, whatever host an option file or a variable names.
unset MYSQL_HOST
client=$(command -v mariadb || command -v mysql) || no_client "no mariadb or mysql client found"
user=$(env_or_file MARIADB_ROOT_USER MYSQL_ROOT_USER)
password=$(env_or_file MARIADB_ROOT_PASSWORD MYSQL_ROOT_PASSWORD MARIADB_MASTER_ROOT_PASSWORD MYSQL_MASTER_ROOT_PASSWORD)
# The Percona Operator for MySQL mounts a file.
if [ -z "$password" ] && [ -r /etc/mysql/mysql-users-secret/root ]; then password=$(cat /etc/mysql/mysql-users-secret/root); fi
if [ -n "$password" ]; then export MYSQL_PWD="$password"; fi
server_host=localhost client_options=
# shellcheck disable=SC2086 # several words
run_client() { "$client" --connect-timeout="${probe_seconds:-2}" --batch -h "$server_host" -u "${user:-root}" $client_options "$@"; }
# The MySQL Operator sets this variable, and has a user that logs in over the socket without a password.
if [ -z "$user$password" ] && [ -n "${MYSQL_UNIX_PORT-}" ]; then
  user=localroot
  run_client -e 'SELECT 1' >/dev/null 2>&1 </dev/null || user=
fi
# Sets $process to the directory of the server in /proc, and $cmdline to its command, one word on each line.
find_server() {
  for process in /proc/[0-9]*; do
    cmdline=$(tr '\0' '\n' 2>/dev/null <"$process/cmdline") || continue
    case "${cmdline%%
*}" in mariadbd | */mariadbd | mysqld | */mysqld) return 0 ;; esac
  done
  return 1
}
# Reads the socket, the port and the certificate from the option files and the arguments of the running server.
read_server_options() {
  server_socket='' server_port='' certificate='' option_files='' last_word=''
  find_server || return 0
  for word in $cmdline; do
    case $word in --no-defaults | --defaults-*=*) option_files="$option_files $word" ;; esac
  done
  # The process chooses its name, so the program is taken from the image.
  program=$(command -v mariadbd || command -v mysqld) || program=true
  # shellcheck disable=SC2086 # several words
  for word in $("$program" $option_files --print-defaults 2>/dev/null) $cmdline; do
    case $last_word in --socket | --port) word=$last_word=$word ;; -P) word=--port=$word ;; esac
    last_word=$word
    case $word in
      --socket=*) server_socket=${word#*=} ;;
      --port=*) server_port=${word#*=} ;;
      --ssl[-_]cert=/* | --ssl[-_]key=/*) if [ -r "${word#*=}" ]; then certificate="$certificate $word"; fi ;;
    esac
  done
}
try_login() { reply=$(run_client --skip-column-names -e "$1" 2>&1 </dev/null); }
# An account that requires TLS or a certificate gives the error of a wrong password. So this offers both, and less only if the
# connection fails before the login. It stays in the pod, whose certificate need not be valid for localhost.
try_login_with_tls() {
  plain_options=$client_options
  case $("$client" --version 2>/dev/null) in
    *MariaDB*) with_tls='--ssl --skip-ssl-verify-server-cert' ;;
    *) with_tls=--ssl-mode=REQUIRED ;;
  esac
  for transport in ${certificate:+"$with_tls$certificate"} "$with_tls" ''; do
    client_options="$plain_options $transport"
    if try_login "$1"; then return 0; fi
    case $reply in *'Access denied'* | *"Can't connect"* | *'initial communication'*) break ;; esac
  done
  client_options=$plain_options
  return 1
}
# Changes $user to the default of the client, if that is another one: an option file may name an administrator.
use_default_user() {
  default_user=$(id -un 2>/dev/null) || default_user=
  for word in $("$client" --print-defaults 2>/dev/null); do
    case $word in --user=*) default_user=${word#*=} ;; esac
  done
  [ -n "$default_user" ] && [ "$default_user" != "${user:-root}" ] && user=$default_user
}
# Finds the options with which `run_client` logs in, and runs the statements $1. $reply has their output, or the error.
# https://dev.mysql.com/doc/mysql-errors/8.0/en/client-error-reference.html
log_in() {
  # A change begins with the fastest attempt, and `status` with the one that needs no second.
  first_attempt=try_login
  if [ -n "${first_login-}" ]; then first_attempt=try_login_with_tls && read_server_options; fi
  if [ "${first_login-}" = rejected ]; then use_default_user; fi
  if "$first_attempt" "$1"; then return 0; fi
  read_server_options
  # No server listens at the default of the client.
  case $reply in *'ERROR 200'[23]' '*)
    if [ -S "$server_socket" ]; then
      client_options="--protocol=socket --socket=$server_socket"
    else
      server_host=127.0.0.1 client_options=${server_port:+--port=$server_port}
    fi
    if "$first_attempt" "$1"; then return 0; fi ;;
  esac
  case $reply in *'ERROR 1045 '* | *'ERROR 1698 '* | *'ERROR 2026 '* | *'ERROR 3159 '*) ;; *) return 1 ;; esac
  refusal=$reply first_user=$user

  if [ "$first_attempt" = try_login ] && try_login_with_tls "$1"; then return 0; fi
  if use_default_user && try_login_with_tls "SELECT 1 FROM mysql.user LIMIT 0; $1"; then
    if [ -n "${first_login-}" ]; then echo 'the first login was rejected' >&2; fi
    return 0
  fi
  reply=$refusal user=$first_user
  return 1
}
# Makes MariaDB start read-only on the data directory $1, if that is the home directory of its process.
add_read_only_option() (
  umask 077
  file=$1/.my.cnf
  {
    if [ -e "$file" ]; then without_read_only_option <"$file"; fi
    printf '%s\n' '# kubectl stateful: failed primary or replica, read-only until it is promoted.' \
      '[mysqld]' 'read_only=ON' '# kubectl stateful: end'
  } >"$file.new"
  if [ "$(id -u)" = 0 ]; then chown "$(stat -c %u:%g "$1/mysql")" "$file.new"; fi
  mv "$file.new" "$file"
)
# Prints the standard input without that option.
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
