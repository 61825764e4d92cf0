# Passes an older data directory to probe.sql. pg_upgrade writes pg_control of the old directory
# after it was given the new one, so an upgrade does not count.
find_older_directory "$own_dir" PG_VERSION global/pg_control
PGOPTIONS="$PGOPTIONS${older_directory:+ -c kubectl_stateful.older_directory=$older_directory}"
# Passes the directories to which the data directory links: that of the WAL, and the tablespaces that have a table.
linked=
for link in "$own_dir/pg_wal" "$own_dir"/pg_tblspc/*; do
  [ -L "$link" ] || continue
  for file in "$link"/0* "$link"/PG_*/[0-9]*/[0-9]*; do
    [ -e "$file" ] || continue
    target=$(cd -P "$link" && pwd) || break
    case $target in *[!A-Za-z0-9/_.-]*) ;; *) linked=$linked:$target ;; esac
    break
  done
done 2>/dev/null
PGOPTIONS="$PGOPTIONS${linked:+ -c kubectl_stateful.linked=$linked}"
