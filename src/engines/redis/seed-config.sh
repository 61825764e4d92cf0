# Runs in a helper pod: gives an empty volume the configuration of the master, as its replica. $1 file with the output of `show-config.sh`,
# $2 the configuration file, $3 and $4 host and port of the master, $5 the name of the member.
wait_for_input "$1"
config=$(base64 -d <"$1")
mkdir -p "${2%/*}"
# The address that the master announces is its own.
announce='^[[:space:]]*(replica|slave)-announce-ip[[:space:]]'
printf '%s\n' "$config" | sed -E -e '/^[[:space:]]*(replicaof|slaveof)[[:space:]]/d' \
  -e "/$announce/{/${3%%.*}/!d;s/${3%%.*}/$5/;}" >"$2.new"
printf 'replicaof %s %s\n' "$3" "$4" >>"$2.new"
mv "$2.new" "$2"
sync
ok
