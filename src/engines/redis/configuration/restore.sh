# Sets the entries of `save.sh` again.
[ -e "$saved" ] || ok
read -r member </proc/sys/kernel/hostname
records=$(cat "$saved") || failed "cannot read $saved"
find_data_files

# Whether the start did not find the data. Clients may have written since, so a few keys prove nothing.
lacks_keys() {
  look_up "$records" start:keys
  case $found in 0* | *[!0-9]*) return 1 ;; esac
  case $persistence in *rdb_last_load_keys_expired:0*rdb_last_load_keys_loaded:0*aof_enabled:0*) return 0 ;; esac
  # Keys with an expiry may have ended while the server was down.
  look_up "$records" start:lasting-keys
  count_keys
  [ $((keys * 2)) -lt "${found:-0}" ]
}
would_overwrite_newer_aof() { has_line "$records" 'setting:appendonly "yes"' && has_ignored_newer_aof; }
# A replica gets its keys from its master.
case $(replication_info) in
  *role:slave*) ;;
  *)
    # For `after-start.sh`, which fails the run.
    if would_overwrite_newer_aof; then : >"$state.older-data"; fi
    if lacks_keys || [ -e "$state.older-data" ]; then keep_ignored_files; fi ;;
esac

overruled='' rejected=''
restore_entry() {
  wanted=${1%% *} new_value=${1#* }
  look_up "$running" "$wanted"
  if [ "$found" = "$new_value" ]; then return; fi
  # A restart may be meant to apply a new template, such as a rotated password. After an exchange of
  # volumes, the expected values are those of the other member.
  if has_line "$records" "member $member" && ! has_line "$records" "start:$wanted $found"; then
    overruled="$overruled, ${wanted#setting:}"
  elif ! set_entry "$wanted" "$new_value"; then
    replies || again "the server does not respond"
    rejected="$rejected, ${wanted#setting:}"
  fi
}
# The rules of the user of this script come last, because they may reject its next command.
own_record=
while read -r record <&4; do
  case $record in
    'member '* | start:*) ;;
    "user:${login:-default} "*) own_record=$record ;;
    *) restore_entry "$record" ;;
  esac
done 4<"$saved"
if [ -n "$own_record" ]; then restore_entry "$own_record"; fi
rm "$saved" || true
problems="${overruled:+; its template sets${overruled#,}}${rejected:+; the server rejects${rejected#,}}"
if [ -d "$kept" ]; then
  ok "warning: $member has started without some of its data; the files that it did not load are in $kept$problems"
fi
if [ -n "$problems" ]; then ok "warning: $member has lost values from its memory:${problems#;}"; fi
ok
