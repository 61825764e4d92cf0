# Changes the cluster as a user of the system account: `change SUBJECT TEXT CODE` sends a request,
# `empty SERVER` moves streams away.
action=$1
shift

# Sends a request. The given error codes mean that the change was made before.
change() {
  subject=$1 body=$2 done_codes=$3
  output=$(request "$subject" "$body")
  case $output in *'"err_code":'*) error=${output##*'"err_code":'} ;; *) return ;; esac
  case " $done_codes " in *" ${error%%[!0-9]*} "*) return ;; esac
  error=${output##*'"description":"'}
  again "${error%%\"*}"
}
if [ "$action" = change ]; then
  change "$@"
  ok
fi

server_name=$1
# Moves up to 8 of the local streams to servers without a replica of them; repeated until none is left.
output=$(get '/jsz?accounts=true&streams=true&limit=1000000') || again "the local server does not respond"
# In the indented JSON, accounts are at level 3 and their streams at level 5.
remaining=$(printf '%s\n' "$output" | shorten '"name": ' | while IFS=\" read -r indent key _ name _; do
  case ${#indent}$key in 6name) account=$name ;; 10name) echo "$account.$name" ;; esac
done)
if [ -z "$remaining" ]; then ok; fi
printf '%s\n' "$remaining" | head -n 8 | while read -r stream; do
  # 10124: the stream is moving already. 10040: it has moved in the meantime.
  change "\$JS.API.ACCOUNT.STREAM.MOVE.$stream" "{\"server\":\"$server_name\"}" '10124 10040'
done
again "streams still to move: $(printf '%s\n' "$remaining" | wc -l)"
