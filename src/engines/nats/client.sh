# Defines `get`, which reads from the monitoring port of the local server, and `request`, which logs in to the system account.
get() {
  if command -v wget >/dev/null 2>&1; then wget -q -T 3 -O - "http://127.0.0.1:8222$1"
  else curl -sSf --max-time 3 "http://127.0.0.1:8222$1"; fi
}
# Prints the configuration file of the server that runs here. Sidecars can have the same file in their command line.
settings() {
  for process in /proc/[0-9]*; do
    cmdline=$(tr '\0' '\n' 2>/dev/null <"$process/cmdline") || continue
    case ${cmdline%%
*} in *nats-server) ;; *) continue ;; esac
    file=$(printf '%s\n' "$cmdline" | sed -n -e '/^--*c\(onfig\)\{0,1\}$/{n;p;}' -e 's/^--*c\(onfig\)\{0,1\}=//p')
    case $file in '') ;; /*) cat "$file" ;; *) cat "$process/cwd/$file" ;; esac
    return
  done
}
# Prints the CONNECT message for the first user of the system account that has a password. The password reaches only the server.
# NATS configuration is a superset of JSON; unquoted values that start with $ are variables.
login() {
  settings | awk '
    function take(pattern) {
      if (!match(text, pattern)) return 0
      word = substr(text, 1, RLENGTH)
      text = substr(text, RLENGTH + 1)
      return 1
    }
    function plain(word) { return word ~ /^["\047]/ ? substr(word, 2, length(word) - 2) : word }
    function json(word) { gsub(/["\\]/, "\\\\&", word); return "\"" word "\"" }
    BEGIN { quoted = "\"[^\"]*\"|\047[^\047]*\047" }
    { text = text $0 "\n" }
    END {
      while (text != "") {
        if (take("^[ \t\r\n,;]+") || take("^(#|//)[^\n]*")) continue
        if (take("^[]}]")) { depth--; key = ""; continue }
        if (key == "" && !is_list[depth] && take("^(" quoted "|[^] \t\r\n:={}[]+)[ \t\r\n]*[:=]?[ \t\r\n]*")) {
          sub(/[ \t\r\n]*[:=]?[ \t\r\n]*$/, "", word)
          key = plain(word)
          continue
        }
        if (take("^[[{]")) {
          path[depth + 1] = path[depth] (is_list[depth] ? "/" ++items[depth] : key == "" ? "" : "/" key)
          is_list[++depth] = (word == "[")
          items[depth] = 0
          key = ""
          continue
        }
        if (!take("^(" quoted "|[^] \t\r\n,;}]+)")) exit
        if (word ~ /^\$/ && substr(word, 2) in ENVIRON) word = ENVIRON[substr(word, 2)]
        value[path[depth] "/" key] = plain(word)
        if (key ~ /^pass(word)?$/) users[++last] = path[depth]
        key = ""
      }
      account = "/system_account" in value ? value["/system_account"] : "$SYS"
      for (i = 1; i <= last; i++) if (index(users[i], "/accounts/" account "/users/") == 1) {
        user = value[users[i] "/user"] value[users[i] "/username"]
        password = value[users[i] "/password"] value[users[i] "/pass"]
        printf "CONNECT {\"user\":%s,\"pass\":%s,\"verbose\":false,\"name\":\"kubectl-stateful\"}\r\n", json(user), json(password)
        exit
      }
    }'
}
# Sends a request as the system account and prints the response, which is one line.
request() { # SUBJECT [TEXT]
  login=$(login)
  if [ -z "$login" ]; then
    failed "the server configuration has no user with a password in the system account"
  fi
  inbox=_INBOX.kubectl-stateful.$(hostname).$$
  {
    printf '%s\r\nSUB %s 1\r\nPUB %s %s %s\r\n%s\r\n' "$login" "$inbox" "$1" "$inbox" "${#2}" "${2-}"
    # Keeps the connection open until the response arrives. Then the reader exits, and the next PING ends the loop.
    for _ in 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15; do
      sleep 0.2
      printf 'PING\r\n' || break
    done
  } 2>/dev/null | nc 127.0.0.1 4222 | {
    while read -r word rest; do
      case $word in
        MSG) read -r output && printf '%s\n' "$output" && exit ;;
        -ERR) failed "NATS returned an error: $rest" ;;
      esac
    done
    unknown "no response to the request of the system account"
  }
}
