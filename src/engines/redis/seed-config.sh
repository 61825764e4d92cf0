# Runs in a helper pod: gives an empty volume the configuration of the master, as its replica. $1 file with the output of `show-config.sh`,
# $2 the configuration file, $3 and $4 host and port of the master, $5 the name of the member.
wait_for_input "$1"
config=$(base64 -d <"$1")
mkdir -p "${2%/*}"
# The address that the master announces is its own.
printf '%s\n' "$config" | while read -r line; do
  case $line in
    replicaof[[:space:]]* | slaveof[[:space:]]*) ;;
    replica-announce-ip*"${3%%.*}"* | slave-announce-ip*"${3%%.*}"*) printf '%s\n' "${line%%"${3%%.*}"*}$5${line#*"${3%%.*}"}" ;;
    replica-announce-ip* | slave-announce-ip*) ;;
    *) printf '%s\n' "$line" ;;
  esac
done >"$2.new"
printf 'replicaof %s %s\n' "$3" "$4" >>"$2.new"
mv "$2.new" "$2"
sync
ok
