# Records the number of keys for the checks after the next start, which may be in another pod.
count_keys
# An abandoned run may have left these.
rm -f "$state.spare-last" "$complete_mark" || true
# A restart may be the cure for a volume that cannot be written.
printf '%s\n' "$lasting_keys" "$keys" >"$directory/$key_count" || rm -f "$directory/$key_count" || true
ok
