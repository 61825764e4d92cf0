# Configures a failed master to start as a replica, from a helper pod. $input_file has the output of
# `role.sh` from the new master.
input_file=$1 config_file=$2 master_host=$3 master_port=$4

wait_for_input "$input_file"
role=$(cat "$input_file")
if [ "$role" != master ]; then failed "$master_host is not a master"; fi
if [ ! -s "$config_file" ]; then failed "no configuration found in $config_file"; fi
cp -p "$config_file" "$config_file.new" # keeps owner and mode
while IFS= read -r line || [ -n "$line" ]; do
  case ${line#"${line%%[![:space:]]*}"} in
    [Rr][Ee][Pp][Ll][Ii][Cc][Aa][Oo][Ff][[:space:]]* | [Ss][Ll][Aa][Vv][Ee][Oo][Ff][[:space:]]*) ;;
    *) printf '%s\n' "$line" ;;
  esac
done <"$config_file" >"$config_file.new"
printf 'replicaof %s %s\n' "$master_host" "$master_port" >>"$config_file.new"
mv "$config_file.new" "$config_file"
sync
ok
