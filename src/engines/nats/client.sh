# Defines `get`, which reads from the monitoring port of the local server, and `request`, which logs in to the system account.
get() {
  if command -v wget >/dev/null 2>&1; then wget -q -T "${probe_seconds:-3}" -O - "http://127.0.0.1:8222$1"
  else curl -sSf --max-time "${probe_seconds:-3}" "http://127.0.0.1:8222$1"; fi
}
# Prints the configuration file of the server that runs here. Sidecars can have the same file in their command line.
settings() {
  for process in /proc/[0-9]*; do
    cmdline=$(tr '\0' '\n' 2>/dev/null <"$process/cmdline") || continue
    case ${cmdline%%
*} in *nats-server) ;; *) continue ;; esac
    file='' previous=''
    for word in $cmdline; do
      case $previous in -c | --c | -config | --config) file=$word ;; esac
      case $word in -c=* | --c=* | -config=* | --config=*) file=${word#*=} ;; esac
      previous=$word
    done
    case $file in '') ;; /*) cat "$file" ;; *) cat "$process/cwd/$file" ;; esac
    return
  done
}
# Moves the first word of $text to $word. Without quotes it ends at the pattern $1.
# shellcheck disable=SC2295 # a pattern
take_word() {
  case $text in
    \"*) text=${text#?} && word=${text%%\"*} && text=${text#*\"} ;;
    \'*) text=${text#?} && word=${text%%\'*} && text=${text#*\'} ;;
    *) word=${text%%$1*} && text=${text#"$word"} ;;
  esac
}
# Prints each value of a configuration after its path, in which blocks without a name are numbered: `/accounts/SYS/users/1/user admin`.
# The format is a superset of JSON; unquoted values that start with $ are variables.
flatten() {
  path='' key='' blocks=0 end_of_key='[][:space:],;:={}[]' end_of_value='[][:space:],;}]'
  while read -r text || [ -n "$text" ]; do
    while [ -n "$text" ]; do
      case ${key:+value}:$text in
        :\#* | value:\#* | ://*) break ;;
      esac
      case $text in
        [[:space:]:=]*) text=${text#?} ;;
        [,\;]*) key='' text=${text#?} ;;
        \[* | \{*) blocks=$((blocks + 1)) && path=$path/${key:-$blocks} key='' text=${text#?} ;;
        \]* | \}*) path=${path%/*} key='' text=${text#?} ;;
        *)
          if [ -z "$key" ]; then take_word "$end_of_key" && key=${word##*/} && continue; fi
          written=$text
          take_word "$end_of_value"
          case $written in \$*) value=$(env | values_of "${word#?}=") && word=${value:-$word} ;; esac
          printf '%s/%s %s\n' "$path" "$key" "$word"
          key= ;;
      esac
    done
  done
}
# Prints the first line of $values that matches $1.
first() { printf '%s\n' "$values" | lines_like "$1" | head -n 1; }
# Prints the CONNECT message for the first user with a password whose path in $values matches $1. The password reaches only the server.
user_login() {
  password=$(first "$1/pass*")
  if [ -z "$password" ]; then return; fi
  path=${password%% *}
  user=$(first "${path%/*}/user*")
  printf 'CONNECT {"user":"%s","pass":"%s","verbose":false,"name":"kubectl-stateful"}\r\n' "$(escaped "${user#* }")" "$(escaped "${password#* }")"
}
# The same for the system account.
login() {
  values=$(settings | flatten)
  account=$(first '*/system_account *') && account=${account#* }
  user_login "*/accounts/${account:-\$SYS}/users/*"
}
# Sends a request as the system account and prints the response, which is one line.
request() {
  login=$(login)
  if [ -z "$login" ]; then
    failed "the server configuration has no user with a password in the system account"
  fi
  send "$@"
}
# The same with the CONNECT message in $login.
send() {
  request_subject=$1 payload=${2-}
  inbox=_INBOX.kubectl-stateful.$(hostname).$$
  {
    printf '%s\r\nSUB %s 1\r\nPUB %s %s %s\r\n%s\r\n' "$login" "$inbox" "$request_subject" "$inbox" "${#payload}" "$payload"
    # Keeps the connection open until the response arrives. Then the reader exits, and the next PING ends the loop.
    for _ in 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15; do
      sleep 0.2
      printf 'PING\r\n' || break
    done
  } 2>/dev/null | nc 127.0.0.1 4222 | {
    while read -r word rest; do
      case $word in
        MSG) read -r response && printf '%s\n' "$response" && exit ;;
        -ERR) failed "NATS returned an error: $rest" ;;
      esac
    done
    unknown "no response to $request_subject"
  }
}
