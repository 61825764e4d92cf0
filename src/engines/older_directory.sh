# Sets $older_directory to "SECONDS:PATH" if the volume of the data directory $1 has another one,
# whose server had stopped before $1 was created at SECONDS. $2 is that time, or a file that only
# the creation writes. Every server writes one of the further files. Usually no program is started.
find_older_directory() {
  older_directory='' volume_root='' last_written=0 own_data=${1%/} created_at=$2
  shift 2
  if [ ! -r /proc/mounts ]; then return 0; fi
  while read -r _ mount_point _; do
    case $own_data/ in "$mount_point"/*)
      if [ "${#mount_point}" -gt "${#volume_root}" ]; then volume_root=$mount_point; fi ;;
    esac
  done </proc/mounts
  if [ -z "$volume_root" ]; then return 0; fi

  for data_file in "$@"; do
    # The directories of a server may have very many files, so only versions are searched: 18/docker.
    for other_file in "$volume_root/$data_file" "$volume_root"/*/"$data_file" "$volume_root"/[0-9][0-9]/*/"$data_file"; do
      case $other_file in "$own_data/$data_file" | *[!A-Za-z0-9_./-]*) continue ;; esac
      if [ ! -e "$other_file" ]; then continue; fi
      case $created_at in *[!0-9]*) created_at=$(date -r "$own_data/$created_at" +%s 2>/dev/null) || return 0 ;; esac
      written_at=$(date -r "$other_file" +%s 2>/dev/null) || continue
      if [ "$written_at" -lt "$created_at" ] && [ "$written_at" -gt "$last_written" ]; then
        last_written=$written_at older_directory=$created_at:${other_file%/"$data_file"}
      fi
    done
  done
}
