# Prints the state and the streams of the local server.
print_section server get /varz || exit
state=$output
print_section streams get '/jsz?accounts=true&streams=true&config=true&limit=1000000'
streams=$output
# Only users of the system account get a response to this.
system() { request "\$SYS.REQ.SERVER.PING" >/dev/null && echo yes; }
print_section system system

# Prints the CONNECT message for a client of the account $1, if the configuration has what that needs.
account_login() {
  if [ "$1" != "\$G" ]; then user_login "*/accounts/$1/users/*" && return; fi
  token=$(first '/authorization/token *')
  if [ -n "$token" ]; then
    printf 'CONNECT {"auth_token":"%s","verbose":false,"name":"kubectl-stateful"}\r\n' "$(escaped "${token#* }")"
  elif [ -n "$(first '/authorization/*')" ]; then
    login=$(user_login /authorization/users/'*')
    printf '%s\n' "${login:-$(user_login /authorization)}"
  elif [ -z "$(first '/no_auth_user *')" ]; then
    printf 'CONNECT {"verbose":false,"name":"kubectl-stateful"}\r\n'
  fi
}
# Prints a line for each account in which a login is possible: its name, and the names of its streams on all servers.
stream_names() {
  values=$(settings | flatten)
  # In the indented JSON, accounts are at level 3.
  printf '%s\n' "$streams" | shorten '"name": ' | while IFS=\" read -r indent key _ name _; do
    if [ "${#indent}$key" != 6name ]; then continue; fi
    login=$(account_login "$name")
    if [ -n "$login" ] && names=$(send "\$JS.API.STREAM.NAMES" </dev/null); then printf '%s %s\n' "$name" "$names"; fi
  done
}
# No monitoring page has a stream whose only replica is on a server that is down. Only the meta leader lists the other servers, with
# the nanoseconds since their last message.
if [ -n "$(printf '%s\n' "$state" | shorten '"(offline|active)": ' | while read -r key value; do
  case $key${value%,} in '"offline":true' | '"active":0' | '"active":'???????????*) echo down ;; esac
done)" ]; then
  print_section names stream_names
fi
echo '# end'
