# The two kinds of data files. A start loads only one of them, and starts empty if that is missing.
kept=$directory/kubectl-stateful.not-loaded.$run_id
# Each exists while the file of its kind is only a spare one, and has the run ID of the server that wrote it.
aof_mark=$directory/kubectl-stateful.spare-aof
snapshot_mark=$directory/kubectl-stateful.spare-snapshot
# Exists if the snapshot has followed the last write.
complete_mark=$directory/kubectl-stateful.snapshot-complete
# The name of the file with the keys that the data had before a stop: those without an expiry, and all. `probe.sh` reads it too.
key_count=kubectl-stateful.keys

# Sets $persistence, $appendonly and the paths. Before 7.0 there is no $aof_directory.
find_data_files() {
  persistence=$(cli INFO persistence </dev/null) || again "the server does not respond"
  case $persistence in
    *aof_enabled:1*) appendonly=yes ;;
    *aof_enabled:0*) appendonly=no ;;
    *) again "INFO: $persistence" ;;
  esac
  snapshot=$(setting dbfilename) || snapshot=
  aof_file=$(setting appendfilename) || aof_file=
  aof_directory=$(setting appenddirname) || aof_directory=
  snapshot=$directory/${snapshot:-dump.rdb}
  aof_file=$directory/${aof_file:-appendonly.aof}
  aof_directory=$directory/${aof_directory:-appendonlydir}
}
# Moves the files that the start has ignored to $kept. They may be the only copy, and the server would overwrite them.
keep_ignored_files() {
  if [ "$appendonly" = yes ]; then set -- "$snapshot"; else set -- "$aof_directory" "$aof_file"; fi
  for ignored in "$@"; do
    if [ -e "$ignored" ] && [ ! -e "$kept/${ignored##*/}" ]; then
      { mkdir -p "$kept" && mv "$ignored" "$kept/"; } || failed "cannot move $ignored to $kept"
    fi
  done
}
# Whether the server has loaded a snapshot although an append-only file is newer, as after a kill during the last save.
has_ignored_newer_aof() {
  [ "$appendonly" = no ] && [ ! -e "$complete_mark" ] || return 1
  for part in "$aof_file" "$aof_directory"/*.aof; do
    # shellcheck disable=SC3013 # dash, bash and BusyBox have it
    if [ -s "$part" ] && [ "$part" -nt "$snapshot" ]; then return 0; fi
  done
  return 1
}
# Sets $keys to the number of keys in all databases, and $lasting_keys to that of those without an expiry.
count_keys() {
  keyspace=$(cli INFO keyspace </dev/null) || again "the server does not respond"
  keys=0 lasting_keys=0
  for counts in $keyspace; do
    case $counts in db*:keys=*,expires=*) ;; *) continue ;; esac
    all=${counts#*:keys=} expiring=${counts#*,expires=}
    keys=$((keys + ${all%%,*}))
    lasting_keys=$((lasting_keys + ${all%%,*} - ${expiring%%,*}))
  done
}
delete_marks() { rm -f "$aof_mark" "$snapshot_mark" "$complete_mark" "$directory/$key_count"; }
# Disables the append-only file if this server writes it only as a spare, and deletes it.
stop_spare_aof() {
  [ "$(cat "$aof_mark" 2>/dev/null)" = "$run_id" ] || return 0
  if [ -n "$config" ]; then set_setting appendonly no; fi
  delete_aof
  rm "$aof_mark"
}
delete_aof() {
  rm -f "$aof_file" "$aof_directory/${aof_file##*/}".* "$aof_directory/temp-${aof_file##*/}.incr"
  rmdir "$aof_directory" 2>/dev/null || true
}
