# Sets the running values that `save.sh` has saved, unless the template of this pod has changed them since.
if [ ! -e "$saved_file" ]; then ok; fi

names=
while read -r record _; do
  split_record "$record"
  names="$names $name"
done <"$saved_file"
# Writes may be paused. If the present values cannot be read, all saved ones are set.
present=$(get_records 3>/dev/null) || present=

missing='' replaced=''
while read -r record saved_by saved_option; do
  name=${record%%,*} saved_value=${record#*,*,}
  current=$(printf '%s\n' "$present" | values_of "$name,")
  # A value that equals the default is set too: the last step would take it for lost.
  case $current in default,*) ;; *",${saved_value%,*},"*) continue ;; esac
  new_option=$(option_for "$name")
  if [ "$saved_by" = "$pod" ] && [ -n "$new_option" ] && [ "$new_option" != "$saved_option" ]; then
    replaced="$replaced $name"
  else
    missing="$missing $record"
  fi
done <"$saved_file"

set_in_memory() { try_sql "SET GLOBAL $name = $running"; }
set_records set_in_memory "$missing"
rm "$saved_file"
if [ -n "$replaced$rejected" ]; then ok "warning: the configuration of the pod replaces SET GLOBAL of$replaced$rejected"; fi
ok
