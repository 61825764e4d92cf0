# Configures a failed primary to start read-only through the persisted variables in its data directory.
# $1 file with the output of `describe.sh` from the new primary. Runs in a helper pod.
wait_for_input "$1"
read -r version loads_persisted dir <"$1" || [ -n "$dir" ]
dir=${dir%/}
if [ "$loads_persisted" != 1 ]; then failed "persisted_globals_load is off: the server would start writable"; fi
file=$dir/mysqld-auto.cnf
if [ ! -d "$dir/mysql" ]; then failed "no MySQL data found in $dir"; fi
# In microseconds: with a smaller number the server considers the file corrupt and ignores it.
now=$(date +%s)000000
enabled_entry() { printf '"%s": {"Value": "ON", "Metadata": {"Timestamp": %s, "User": "", "Host": ""}}' "$1" "$now"; }
text=
if [ -s "$file" ]; then text=$(tr -d '\n' <"$file"); fi
if [ -z "$text" ]; then
  case $version in
    8.0.*) text='{"Version": 1, "mysql_server": {}}' ;;
    *) text='{"Version": 2, "mysql_dynamic_variables": {}}' ;;
  esac
fi
for name in read_only super_read_only; do
  text=$(printf '%s' "$text" | sed -E "s/\"$name\" *: *\{[^{}]*(\{[^{}]*\})?[^{}]*\} *,? *//g")
  case $text in
    *'"mysql_dynamic_variables"'* | *'"mysql_server"'*)
      text=$(printf '%s' "$text" | sed -E "s/\"(mysql_dynamic_variables|mysql_server)\" *: *\{/&$(enabled_entry "$name"), /") ;;
    *) text=$(printf '%s' "$text" | sed -E "s/\"Version\" *: *[0-9]+/&, \"mysql_dynamic_variables\": {$(enabled_entry "$name")}/") ;;
  esac
  text=$(printf '%s' "$text" | sed -E 's/, *\}/}/g')
  case $text in *"$(enabled_entry "$name")"*) ;; *) failed "unexpected format of $file" ;; esac
done
printf '%s\n' "$text" >"$file.new"
chown "$(stat -c %u:%g "$dir/mysql")" "$file.new"
chmod 640 "$file.new"
mv "$file.new" "$file"
sync
ok
