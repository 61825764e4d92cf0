# Checks that a restarted master has loaded its data, and then deletes its spare file. The arguments
# describe it before its stop. $spare is `current` if the other kind of file got the last write too.
old_snapshot=$1 old_appendonly=$2 lasting_keys=$3 spare=$4

# Nothing here can bring the keys back, so `resume` must get past this step.
report_loss() {
  loss="$1; copy the files in $2, and start the server with its earlier settings on them"
  printf '%s\n' "$loss" >"$state.loss"
  rm -f "$aof_mark" "$snapshot_mark"
  failed "$loss"
}
# shellcheck disable=SC3013 # dash, bash and BusyBox have it
has_other_path() {
  # The same volume may have another mount path now.
  [ -e "$old_snapshot" ] || return 1
  [ "${old_snapshot%/*}" -ef "$directory" ] || return 0
  [ "$appendonly" = no ] && ! [ "$old_snapshot" -ef "$snapshot" ]
}
check_master() {
  count_keys
  counted="it has $keys keys, and had $lasting_keys without an expiry"
  if has_other_path; then report_loss "the master has started with another dir or dbfilename: $counted" "${old_snapshot%/*}"; fi
  if [ "$appendonly" != "$old_appendonly" ]; then
    if [ "$spare" != current ] || [ $((keys * 2)) -lt "$lasting_keys" ] || has_ignored_newer_aof; then
      keep_ignored_files
      report_loss "the master has started with appendonly $appendonly, and may lack writes: $counted" "$kept"
    fi
  elif [ $((keys * 2)) -lt "$lasting_keys" ]; then
    end_with_warning "unless clients have deleted them, the master has lost keys: $counted; all files in $directory are kept"
  fi
}

if [ -e "$state.loss" ]; then ok "warning: $(cat "$state.loss")"; fi
find_data_files
# A replica gets its keys from its master.
case $(replication_info) in *role:slave*) ;; *) check_master ;; esac
end_without_spares
