# Queries the local server in RethinkDB's wire protocol (handshake V0_4, then one query in JSON), because its image has no client.
# With an argument, sends that query instead and prints only its error.
# The password of admin is read inside the container and sent over the loopback interface only.
command -v bash >/dev/null 2>&1 || failed "bash not found in the container"
CLIENT_PASSWORD=$(env_or_file RETHINKDB_PASSWORD RETHINKDB_ADMIN_PASSWORD)
export CLIENT_PASSWORD
query() {
  bash -c '
export LC_ALL=C
number() { printf "$(printf "\\\\x%02x" $(($1 & 255)) $(($1 >> 8 & 255)) $(($1 >> 16 & 255)) $(($1 >> 24 & 255)))"; }
table() { printf "[51,[[15,[[14,[\"rethinkdb\"]],\"%s\"]],\"array\"]]" "$1"; }
action=${1-} query=${1-}
if [ -z "$query" ]; then
  query="[1,{\"config\":$(table table_config),\"status\":$(table table_status),\"servers\":$(table server_status),\"stats\":$(table stats)},{}]"
fi
exec 3<>/dev/tcp/127.0.0.1/${RETHINKDB_DRIVER_PORT:-28015} || exit 1
{ printf "\x20\x2d\x0c\x40"; number ${#CLIENT_PASSWORD}; printf "%s\xc7\x70\x69\x7e" "$CLIENT_PASSWORD"; } >&3
IFS= read -r -d "" -t "${probe_seconds:-4}" hello <&3
if [ "$hello" != SUCCESS ]; then echo "${hello:-no response}" >&2; exit 1; fi
{ printf "\1\0\0\0\0\0\0\0"; number ${#query}; printf "%s" "$query"; } >&3
set -- $(head -c 12 <&3 | od -An -v -tu1)
[ $# -eq 12 ] || { echo "no response" >&2; exit 1; }
length=$(($9 + (${10} << 8) + (${11} << 16) + (${12} << 24)))
if [ -z "$action" ]; then
  printf "# answer\n"
  head -c "$length" <&3
  printf "\n# end\n"
  exit
fi
output=$(head -c "$length" <&3)
case "$output" in
  *first_error*) output=${output#*first_error\":\"} && output=${output%%\"[,\}]*} ;;
  "{\"t\":1,"*) exit 0 ;;
esac
printf "%s\n" "$output" >&2
exit 1' kubectl-stateful "$@"
}
if [ $# -gt 0 ]; then
  attempt query "$@"
  ok
fi
query
