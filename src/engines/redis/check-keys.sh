# Checks that a restarted master has loaded its data, and then deletes its spare file. The arguments
# describe it before its stop. $spare is `current` if the other kind of file got the last write too.
old_snapshot=$1 old_appendonly=$2 spare=$3

report_loss() {
  rm -f "${old_snapshot%/*}/$key_count" || true
  end_with_loss "$1; copy the files in $2, and start the server with its earlier settings on them"
}
# shellcheck disable=SC3013 # dash, bash and BusyBox have it
has_other_path() {
  # The same volume may have another mount path now.
  [ -e "$old_snapshot" ] || return 1
  [ "${old_snapshot%/*}" -ef "$directory" ] || return 0
  [ "$appendonly" = no ] && ! [ "$old_snapshot" -ef "$snapshot" ]
}
# Sets $old_keys and $all_old_keys to the numbers that `count-keys.sh` has recorded, or to nothing. The copy in memory is for a
# repetition of this step.
read_old_keys() {
  counts=$(cat "$state.keys" || cat "$directory/$key_count" || cat "${old_snapshot%/*}/$key_count") || true
  old_keys=${counts%%"$newline"*} all_old_keys=${counts##*"$newline"}
  case $old_keys$all_old_keys in '' | *[!0-9]*) old_keys='' all_old_keys='' ;; *) echo "$counts" >"$state.keys" ;; esac
}
may_have_lost_keys() { [ -z "$old_keys" ] || [ $((keys * 2)) -lt "$old_keys" ]; }
check_master() {
  count_keys
  read_old_keys 2>/dev/null
  counted="it has $keys keys, and had ${old_keys:-an unknown number} without an expiry"
  if has_other_path; then report_loss "the master has started with another dir or dbfilename: $counted" "${old_snapshot%/*}"; fi
  if [ "$appendonly" != "$old_appendonly" ]; then
    if has_ignored_newer_aof; then end_with_older_data; fi
    if [ "$spare" != current ] || may_have_lost_keys; then
      keep_ignored_files
      report_loss "the master has started with appendonly $appendonly, and may lack writes: $counted" "$kept"
    fi
  elif [ "${all_old_keys:-0}" != 0 ] && has_started_empty "$persistence"; then
    keep_ignored_files
    report_loss "the master has started without data, and had $all_old_keys keys" "$directory"
  elif [ -z "$old_keys" ]; then
    end_with_warning "the master has $keys keys; their earlier number is not in $directory, which may be another directory now, or was not writable"
  elif may_have_lost_keys; then
    end_with_warning "unless clients have deleted them, the master has lost keys: $counted; all files in $directory are kept"
  fi
}

if [ -e "$state.loss" ]; then ok "warning: $(cat "$state.loss")"; fi
find_data_files
# A replica gets its keys from its master.
case $(replication_info) in *role:slave*) ;; *) check_master ;; esac
end_without_spares
