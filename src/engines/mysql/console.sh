# Runs the client, or another program with the password in its environment. No variable selects the user, so the usual tools get a flag.
# If no login works, the program prints its own error.
log_in 'SELECT 1' || true
case ${1--} in
  -*) ;;
  mysql | mariadb) shift ;;
  mysqldump | mysqladmin | mysqlcheck | mariadb-dump | mariadb-admin | mariadb-check) client=$1 && shift ;;
  *) exec "$@" ;;
esac
# shellcheck disable=SC2086 # several words
exec "$client" -h "$server_host" -u "${user:-root}" $client_options "$@"
