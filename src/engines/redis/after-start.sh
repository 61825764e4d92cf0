# The ends of a script in a server that may have started again.

# Whether the start has loaded the append-only file. `restore.sh` may have changed appendonly since; enabling it causes a rewrite.
has_started_with_aof() {
  case $persistence in *aof_enabled:1*aof_rewrite_in_progress:0*aof_rewrite_scheduled:0*aof_last_rewrite_time_sec:-1*) return 0 ;; esac
  case $(cat "$state.start" 2>/dev/null) in *'setting:appendonly "yes"'*) return 0 ;; esac
  [ "$appendonly" = yes ] && ! may_have_run 'config|set'
}
# Deletes a spare file that the start has not loaded, and ends the script. A later start could load it with old data.
end_without_spares() {
  if [ -e "$state.older-data" ] && [ ! -e "$state.loss" ]; then end_with_older_data; fi
  if has_started_with_aof; then
    if [ -e "$snapshot_mark" ] && [ "$appendonly" = yes ]; then rm -f "$snapshot"; fi
  elif [ -e "$aof_mark" ] && [ "$appendonly" = no ]; then
    # Without save points, the last snapshot comes from an exchange, which has all writes.
    if has_ignored_newer_aof && [ -n "$(setting save)" ]; then end_with_older_data; fi
    delete_aof
  fi
  delete_marks
  ok
}
# Ends the script for a server that has loaded a snapshot without its last writes. New writes would be lost when those are loaded.
end_with_older_data() {
  [ -e "$state.older-data" ] || keep_ignored_files
  loss="the server has started without its last writes, which are in $kept"
  # A replica has the data of its master.
  case $(replication_info) in *role:slave*) end_with_warning "$loss" ;; esac
  printf '%s\n' "${snapshot##*/}" "${aof_file##*/}" "${aof_directory##*/}" >"$kept/names" || failed "cannot write to $kept"
  stop_writes refuse
  : >"$state.outdated"
  end_with_loss "$loss; it refuses writes now, and status shows how to load them"
}
# The step fails only once, because no repetition can bring the keys back, and `resume` must get past it.
end_with_loss() {
  printf '%s\n' "$1" >"$state.loss"
  delete_marks
  failed "$1"
}
# Keeps all files, because one may be the only copy.
end_with_warning() {
  delete_marks
  ok "warning: $1"
}
