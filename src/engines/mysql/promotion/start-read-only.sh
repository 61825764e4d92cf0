# Configures a failed primary to start read-only through the persisted variables in its data
# directory. $input_file has the output of `describe.sh` from the new primary. Runs in a helper pod.
input_file=$1

wait_for_input "$input_file"
read -r version loads_persisted dir <"$input_file" || [ -n "$dir" ]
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
# Sets $head and $rest to the text around the key $1, without the blanks after it.
split_at() { head=${text%%\""$1"\"*} rest=${text#*\""$1"\"}; }
trim() { head=${head%"${head##*[! ]}"} rest=${rest#"${rest%%[! ]*}"}; }
for name in read_only super_read_only; do
  case $text in *"\"$name\""*)
    # An entry ends with its second closing brace.
    split_at "$name" && rest=${rest#*\}*\}} && trim
    case $rest in ,*) text=$head${rest#,} ;; *) text=${head%,}$rest ;; esac ;;
  esac
  case $text in
    *'"mysql_dynamic_variables"'*) section=mysql_dynamic_variables ;;
    *'"mysql_server"'*) section=mysql_server ;;
    *'"Version"'*'}'*) section=mysql_dynamic_variables text="${text%\}*}, \"mysql_dynamic_variables\": {}}" ;;
    *) failed "unexpected format of $file" ;;
  esac
  split_at "$section" && rest=${rest#*\{} && trim
  case $rest in '}'*) ;; *) rest=", $rest" ;; esac
  text="$head \"$section\": {$(enabled_entry "$name")$rest"
done
printf '%s\n' "$text" >"$file.new"
chown "$(stat -c %u:%g "$dir/mysql")" "$file.new"
chmod 640 "$file.new"
mv "$file.new" "$file"
sync -f "$dir" || sync
ok
