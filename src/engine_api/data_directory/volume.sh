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
# Whether the data directory $1 of the $format has no table. MySQL 8 may keep a table without a file of its own, but not without a schema.
has_no_table() {
  case $format in
    postgres)
      for file in "$1"/base/*/[0-9][0-9][0-9][0-9][0-9]* "$1"/pg_tblspc/*; do
        number=${file##*/} && number=${number%%[!0-9]*}
        # FirstNormalObjectId
        if [ -n "$number" ] && [ "$number" -ge 16384 ]; then return 1; fi
      done
      # pg_largeobject
      for file in "$1"/base/*/2613; do [ ! -s "$file" ] || return 1; done ;;
    mysql | mariadb)
      for schema in "$1"/*/; do
        case ${schema#"$1"/} in mysql/ | sys/ | performance_schema/ | lost+found/ | '#innodb_'*) continue ;; esac
        [ "$format" = mariadb ] && [ -r "$schema" ] || return 1
        for file in "$schema"*.frm; do [ ! -e "$file" ] || return 1; done
      done ;;
    *) return 1 ;;
  esac
}
# Whether the volume has one database without a table, and next to nothing beside it.
is_volume_empty() {
  for path in "$volume" "$volume"/*/ "$volume"/*/*/; do
    path=${path%/}
    is_database "$path" || continue
    own=$(du -sk "$path") && all=$(du -sk "$volume" 2>/dev/null || true) && has_no_table "$path" || return 1
    [ $((${all%%[!0-9]*} - ${own%%[!0-9]*})) -le 32 ]
    return
  done
  return 1
}
