# Runs the client, or another program with the password in its environment. No variable selects the user, so the usual tools get a flag.
# If no login works, the program prints its own error.
is_logged_in=yes database_option=''
log_in 'SELECT 1' || is_logged_in=
# The tables of the application are in the database that the image has created. A later option or argument takes precedence.
application_database=$(env_or_file MARIADB_DATABASE MYSQL_DATABASE)
if [ -n "$is_logged_in" ] && [ -n "$application_database" ] &&
  run_client -D "$application_database" -e 'DO 0' >/dev/null 2>&1 </dev/null; then
  database_option=--database=$application_database
fi
case ${1--} in
  -*) set -- ${database_option:+"$database_option"} "$@" ;;
  mysql | mariadb) shift && set -- ${database_option:+"$database_option"} "$@" ;;
  mysqldump | mysqladmin | mysqlcheck | mariadb-dump | mariadb-admin | mariadb-check) client=$1 && shift ;;
  *) exec "$@" ;;
esac
# shellcheck disable=SC2086 # several words
exec "$client" -h "$server_host" -u "${user:-root}" $client_options "$@"
