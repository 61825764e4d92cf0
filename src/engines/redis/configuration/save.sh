# Saves the entries in the arguments on the volume, each with the value that this member is expected to start with.
read -r member </proc/sys/kernel/hostname
count_keys
records="member $member${newline}start:keys $keys${newline}start:lasting-keys $lasting_keys"
for wanted in "$@"; do
  look_up "$running" "$wanted"
  records="$records$newline$wanted $found"
  choose_expected "$wanted" "$found"
  look_up "$expected" "$wanted"
  records="$records${newline}start:$wanted $found"
done
write_file "$saved" "$records"
ok
