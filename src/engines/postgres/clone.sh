# Runs in a helper pod: clones the primary onto an empty volume. It never deletes a database.
# Uses $dir and $public_conninfo of `connect-helper.sh`, and sets $method for `finish-standby.sh`.
new=$dir/kubectl-stateful.new   # the copy is incomplete
copy=$dir/kubectl-stateful.copy # the copy is complete, and is moved to $dir
if [ ! -e "$copy" ] && [ ! -e "$dir/backup_label" ]; then
  if [ -e "$dir/PG_VERSION" ]; then failed "$dir is not empty"; fi
  mkdir -p "$dir"
  if [ "$(id -u)" = 0 ]; then chown postgres: "$dir"; fi
  chmod 700 "$dir"
  rm -rf "$new"
  as_standby as_owner pg_basebackup -D "$new" -X stream -c fast -d "$public_conninfo"
  mv "$new" "$copy"
fi
move_files "$copy" "$dir"
method=cloned
