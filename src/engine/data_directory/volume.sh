# Runs in a helper pod that mounts the whole volume, without the subPath of its member.
volume=/kubectl-stateful

# Sets $format, and $marker: a file that the server owns. Fails if the directory $1 has no database.
is_database() {
  for known in postgres:global/pg_control mysql:mysql.ibd mariadb:aria_log_control mysql:ibdata1 \
    redis:appendonlydir redis:appendonly.aof redis:dump.rdb; do
    format=${known%:*}
    marker=$1/${known#*:}
    if [ -e "$marker" ]; then return 0; fi
  done
  return 1
}
