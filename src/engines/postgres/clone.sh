# Runs in a helper pod: clones the primary onto empty volumes. It never deletes a database.
# The arguments are the locations of the tablespaces.
tablespaces=$(printf '%s\n' "$@")

# Skips the deletion of old files: a forged journal could name any directory of a member.
install_clone() {
  if [ -e "$copy" ]; then mv "$copy" "$installing"; fi
  install_backup
}

if is_backup_taken; then
  install_clone
elif [ ! -e "$dir/backup_label" ]; then
  if [ -e "$dir/PG_VERSION" ]; then failed "$dir is not empty"; fi
  mkdir -p "$dir"
  if [ "$(id -u)" = 0 ]; then chown postgres: "$dir"; fi
  chmod 700 "$dir"
  prepare_places
  take_backup
  install_clone
fi
