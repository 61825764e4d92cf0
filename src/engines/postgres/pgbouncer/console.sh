# Reads the configuration of this container's PgBouncer, and defines the login to its admin console. No password leaves the container.
unset PGHOST PGHOSTADDR PGSERVICE PGSERVICEFILE PGOPTIONS PGTARGETSESSIONATTRS
export PGAPPNAME=kubectl-stateful PGCONNECT_TIMEOUT=2
tab=$(printf '\t')
ini=
for process in /proc/[0-9]*; do
  if { read -r name <"$process/comm"; } 2>/dev/null && [ "$name" = pgbouncer ]; then
    # Its paths may be relative.
    cd "$process/cwd" 2>/dev/null || true
    for word in $(tr '\0' ' ' <"$process/cmdline"); do
      if [ -f "$word" ] && [ "${word##*/}" != pgbouncer ]; then ini=$word; fi
    done
  fi
done
if [ ! -r "$ini" ]; then failed "no PgBouncer runs here whose configuration can be read"; fi
# Prints each setting of the file $1 as `[section] key=value`.
read_ini() {
  while IFS="= $tab" read -r key value || [ -n "$key" ]; do
    case $key in
      %include) read_ini "$value" ;;
      \[*) section=$key ;;
      [!\;\#]*) printf '%s %s=%s\n' "${section-}" "$key" "$value" ;;
    esac
  done <"$1"
}
configuration=$(read_ini "$ini")
port=6432 sockets=/tmp address=127.0.0.1 admins='' auth_file='' login_retry=15
while IFS='=' read -r key value; do
  case ${key#'[pgbouncer] '} in
    listen_port) port=$value ;;
    listen_addr) case $value in *'*'* | *0.0.0.0* | '') ;; *) address=${value%%,*} ;; esac ;;
    unix_socket_dir) sockets=$value ;;
    admin_users) admins=$(printf %s "$value" | tr , ' ') ;;
    auth_file) auth_file=$value ;;
    server_login_retry) login_retry=$value ;;
  esac
done <<END
$configuration
END
# Prints the option $1 of the connection string $2.
option_of() {
  case " $2" in *" $1="*) rest=" $2" rest=${rest#*" $1="} && printf %s "${rest%% *}" | tr -d "'" ;; esac
}
# Prints the users of the auth_file, each with its password or hash.
users() {
  if [ -r "$auth_file" ]; then
    while IFS='"' read -r _ listed _ secret _ || [ -n "$listed" ]; do printf '%s %s\n' "$listed" "$secret"; done <"$auth_file"
  fi
}
# Prints the password of the user $1: from the auth_file unless that has a hash, or else from the variables of the usual images.
password_of() {
  secret=$(users | values_of "$1 ")
  case $secret in
    md5???????????????????????????????? | 'SCRAM-SHA-256$'* | '')
      secret=$(env_or_file PGBOUNCER_ADMIN_PASSWORD DB_PASSWORD DATABASES_PASSWORD POSTGRESQL_PASSWORD POSTGRES_PASSWORD PGPASSWORD)
      case $secret${DATABASE_URL-} in postgres*://"$1":*@*) secret=${DATABASE_URL#*://*:} secret=${secret%@*} ;; esac
      ;;
  esac
  printf %s "$secret"
}
# Runs psql on the admin console, for at most $1 seconds.
console() {
  limit=$1
  shift
  with_timeout "$limit" console_psql "$@"
}
console_psql() {
  PGPASSWORD=$admin_password psql -XAqw -F "$tab" -P footer=off -v ON_ERROR_STOP=1 -h "$admin_host" -p "$port" -U "$admin" -d pgbouncer "$@"
}
# Finds a login that may pause. If there is none, it fails with the reason in $refusal.
log_in() {
  refusal="its container has no psql"
  command -v psql >/dev/null || return 1
  refusal="it has neither a Unix socket nor admin_users"
  # Over the socket, the owner of the process needs no password.
  if [ -S "$sockets/.s.PGSQL.$port" ]; then
    admin=pgbouncer admin_host=$sockets admin_password=
    if refusal=$(console 3 -c 'SHOW VERSION' 2>&1); then return; fi
  fi
  for admin in $admins; do
    admin_host=$address admin_password=$(password_of "$admin")
    if refusal=$(console 3 -c 'SHOW VERSION' 2>&1); then return; fi
    refusal="the password of its admin user $admin is not in its container"
  done
  return 1
}
