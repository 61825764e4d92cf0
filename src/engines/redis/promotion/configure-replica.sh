# Configures a failed master to start as a replica, from a helper pod. $1 file with the output of `role.sh` from the new master,
# $2 the configuration file, $3 and $4 host and port of the new master.
wait_for_input "$1"
role=$(cat "$1")
if [ "$role" != master ]; then failed "$3 is not a master"; fi
if [ ! -s "$2" ]; then failed "no configuration found in $2"; fi
cp -p "$2" "$2.new" # keeps owner and mode
while IFS= read -r line || [ -n "$line" ]; do
  case ${line#"${line%%[![:space:]]*}"} in
    [Rr][Ee][Pp][Ll][Ii][Cc][Aa][Oo][Ff][[:space:]]* | [Ss][Ll][Aa][Vv][Ee][Oo][Ff][[:space:]]*) ;;
    *) printf '%s\n' "$line" ;;
  esac
done <"$2" >"$2.new"
printf 'replicaof %s %s\n' "$3" "$4" >>"$2.new"
mv "$2.new" "$2"
sync
ok
