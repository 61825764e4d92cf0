# Sets the entries of `save.sh` again.
[ -e "$saved" ] || ok
read -r member </proc/sys/kernel/hostname
records=$(cat "$saved")
persistence=$(cli INFO persistence </dev/null) || again "the server does not respond"

# Whether the start did not find the data. Clients may have written since, so a few keys prove nothing.
lacks_keys() {
  look_up "$records" start:keys
  case $found in 0* | *[!0-9]*) return 1 ;; esac
  case $persistence in *rdb_last_load_keys_expired:0*rdb_last_load_keys_loaded:0*aof_enabled:0*) return 0 ;; esac
  count_keys
  [ $((keys * 2)) -le "$found" ]
}
# `appendonly` and `save` overwrite the files that the start has ignored, which may be the only copy.
keep_ignored_files() {
  case $persistence in *aof_enabled:1*) set -- dbfilename ;; *) set -- appenddirname appendfilename ;; esac
  for file_setting in "$@"; do
    look_up "$running" "setting:$file_setting"
    base=$(unquoted "$found")
    if [ -e "$directory/$base" ] && [ ! -e "$kept/$base" ]; then
      { mkdir -p "$kept" && mv "$directory/$base" "$kept/"; } || failed "cannot move $directory/$base to $kept"
    fi
  done
}
kept=$directory/kubectl-stateful.not-loaded.$(server_field run_id)
# A replica gets its keys from its master.
case $(replication_info) in
  *role:slave*) ;;
  *) if lacks_keys; then keep_ignored_files; fi ;;
esac

overruled='' rejected=''
while read -r wanted new_value <&4; do
  case $wanted in member | start:*) continue ;; esac
  look_up "$running" "$wanted"
  if [ "$found" = "$new_value" ]; then continue; fi
  # A restart may be meant to apply a new template, such as a rotated password. After an exchange of
  # volumes, the expected values are those of the other member.
  if has_line "$records" "member $member" && ! has_line "$records" "start:$wanted $found"; then
    overruled="$overruled, ${wanted#setting:}"
  elif ! set_entry "$wanted" "$new_value"; then
    replies || again "the server does not respond"
    rejected="$rejected, ${wanted#setting:}"
  fi
done 4<"$saved"
rm "$saved"
problems="${overruled:+; its template sets${overruled#,}}${rejected:+; the server rejects${rejected#,}}"
if [ -d "$kept" ]; then
  ok "warning: $member has started without many of its keys; the files that it did not load are in $kept$problems"
fi
if [ -n "$problems" ]; then ok "warning: $member has lost values from its memory:${problems#;}"; fi
ok
