# Functions that replace the data directory, the WAL directory and the tablespaces with a base
# backup. Each may be on a volume of its own, so each gets its part of the copy as a subdirectory.
# Old files are deleted only when the copy is complete, and every phase can be repeated.
# Uses $dir, $source_wal_dir and $public_conninfo of `connect-helper.sh`, and $tablespaces: their
# locations on the primary, one on each line.
staged=kubectl-stateful.new
new=$dir/$staged                      # the copy is incomplete
copy=$dir/kubectl-stateful.copy       # the copy is complete, and the old files are being deleted
installing=$dir/kubectl-stateful.full # the old files are deleted, and the new ones are being moved
converted=$dir/kubectl-stateful.converted # the data is that of a standby
places=$dir/kubectl-stateful.places   # lists the WAL directory, and then the tablespaces

make_directory() {
  mkdir -p "$1"
  if [ "$(id -u)" = 0 ]; then chown "$(stat -c %u:%g "$dir")" "$1"; fi
}
# Lists and creates the other directories, and deletes an incomplete copy.
prepare_places() {
  if [ -L "$dir/pg_wal" ]; then
    wal_dir=$(readlink -f "$dir/pg_wal" || readlink "$dir/pg_wal")
  elif [ -d "$dir/pg_wal" ] || [ -z "$source_wal_dir" ]; then
    wal_dir=$dir/pg_wal
  else
    wal_dir=$source_wal_dir
  fi
  printf '%s\n' "$wal_dir" ${tablespaces:+"$tablespaces"} >"$places"
  rm -rf "$new"
  while IFS= read -r place; do
    make_directory "$place"
    rm -rf "${place:?}/$staged"
  done <"$places"
}
# Takes the backup, with these further arguments of pg_basebackup.
take_backup() {
  while IFS= read -r place; do
    if [ "$place" != "$wal_dir" ]; then set -- "$@" -T "$place=$place/$staged"; fi
  done <"$places"
  as_standby as_owner pg_basebackup -D "$new" --waldir="$wal_dir/$staged" -X stream -c fast -d "$public_conninfo" "$@"

  for link in "$new"/pg_tblspc/* "$new/pg_wal"; do
    if [ ! -L "$link" ]; then continue; fi
    target=$(readlink "$link")
    target=${target%/"$staged"}
    rm "$link"
    if [ "$target" != "$dir/pg_wal" ]; then as_owner ln -s "$target" "$link"; fi
  done
  mv "$new" "$copy"
}
# Whether the path $1 is one of the other directories, or contains one.
leads_to_place() {
  while IFS= read -r listed; do
    case $listed/ in "$1"/*) return 0 ;; esac
  done <"$places"
  return 1
}
empty_directory() (
  for file in "$1"/* "$1"/.[!.]*; do
    case ${file##*/} in kubectl-stateful.* | lost+found) continue ;; esac
    if leads_to_place "$file"; then empty_directory "$file"; else rm -rf "$file"; fi
  done
)
# Moves the content of the directory $1 into $2, and merges directories that are in both.
move_content() (
  for file in "$1"/* "$1"/.[!.]*; do
    case ${file##*/} in kubectl-stateful.* | lost+found | '*' | '.[!.]*') continue ;; esac
    if [ -d "$2/${file##*/}" ]; then move_content "$file" "$2/${file##*/}"; else mv "$file" "$2"; fi
  done
)
# The other directories may also have files of others, such as the tablespaces of another major version.
delete_old_files() {
  major=$(cat "$copy/PG_VERSION")
  rm -rf "$dir"/pg_tblspc/*/"PG_${major}_"*
  while IFS= read -r place; do
    for file in "$place/$staged"/*; do rm -rf "${place:?}/${file##*/}"; done
  done <"$places"
  IFS= read -r wal_dir <"$places"
  for file in "$wal_dir"/0000[0-9A-F][0-9A-F][0-9A-F][0-9A-F]*; do rm -f "$file"; done
  empty_directory "$dir"
}
is_backup_taken() { [ -e "$copy" ] || [ -e "$installing" ]; }
install_backup() {
  if [ -e "$copy" ]; then
    delete_old_files
    mv "$copy" "$installing"
  fi
  while IFS= read -r place; do
    move_content "$place/$staged" "$place"
    rm -rf "${place:?}/$staged"
  done <"$places"
  move_content "$installing" "$dir"
  : >"$converted"
  rm -rf "$installing"
}
