# Runs the client, or another program with the password in its environment. No variable selects the user, so the usual tools get a flag.
case ${1--} in
  -*) ;;
  mysql | mariadb) shift ;;
  mysqldump | mysqladmin | mysqlcheck | mariadb-dump | mariadb-admin | mariadb-check) client=$1 && shift ;;
  *) exec "$@" ;;
esac
exec "$client" -h "$server_host" -u "${user:-root}" "$@"
