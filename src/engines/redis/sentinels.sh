# Prints the state of every master that the sentinel of `cli` monitors, each answer after `== NAME`,
# with $suffix after its first word.
print_sentinel() {
  suffix=$1
  masters=$(cli SENTINEL MASTERS) || exit
  (print_reply "$masters" >/dev/null) || exit
  printf '== masters%s\n%s\n' "$suffix" "$masters"
  for name in $(printf '%s\n' "$masters" | values_after name); do
    for subcommand in replicas sentinels ckquorum; do
      printf '== %s%s %s\n' "$subcommand" "$suffix" "$name"
      cli SENTINEL "$subcommand" "$name"
    done
  done
}
# Makes `cli` talk to the sentinel at HOST:PORT. It gets the password of the server only if it asks
# for one, and only at the address of a sentinel pod. Otherwise it sets $refusal, and fails with 1 if
# there is no response, or with 2.
use_sentinel() {
  host=${1%:*} port=${1##*:} socket='' run_client='with_timeout 2'
  log_in_as '' ''
  case $(cli PING 2>&1 </dev/null) in
    PONG) return 0 ;;
    *NOAUTH*) ;;
    *) refusal='it does not respond' && return 1 ;;
  esac
  refusal='it gets no password: it is not a sentinel pod of this namespace'
  host=$(recipient "${sentinel_recipients-}" "$host") || return 2
  log_in_as '' "$password"
}
# Whether the line $1 of CLIENT LIST is a sentinel that has logged in as the default user, like this
# script. Before its login, a client has that user too and can set its name, but cannot subscribe.
is_default_sentinel() {
  case "$1 " in *' user=default '*) ;; *' user='*) return 1 ;; esac
  case $1 in *' name=sentinel-'*'-pubsub '*' sub=1 '*) ;; *) return 1 ;; esac
}
# Whether the sentinel of the line $2 in the CLIENT LIST $1 has stopped its pings. The connections of a failed node stay for minutes.
is_silent_sentinel() {
  name=${2#* name=} && name=${name%%-pubsub *}
  case $1 in *" name=$name-cmd "*) idle=${1#*" name=$name-cmd "} && idle=${idle#*idle=} ;; *) return 1 ;; esac
  [ "${idle%% *}" -gt 3 ]
}
# Prints HOST:PORT of the sentinels in other pods; $1 is the reply to CLIENT LIST. A connection does not show their port.
outside_sentinels() {
  printf '%s\n' "$1" | while read -r client_line; do
    is_default_sentinel "$client_line" || continue
    if is_silent_sentinel "$1" "$client_line"; then continue; fi
    host_of=${client_line#* addr=} && host_of=${host_of%% *} && host_of=${host_of%:*}
    known=$(cat "$port_file" 2>/dev/null) || known=26379
    if list_sentinels "$host_of:$known" || list_sentinels "$host_of:$(announced_port)"; then break; fi
  done | sort -u
}
# Prints the sentinel at $1, and the others that it does not consider down.
list_sentinels() (
  use_sentinel "$1" || case $? in
    2) echo "$1" && exit 0 ;;
    *) exit 1 ;;
  esac
  echo "$1"
  previous=
  for name in $(cli SENTINEL MASTERS </dev/null | values_after name); do cli SENTINEL sentinels "$name" </dev/null; done | while read -r line; do
    case $previous:$line in
      ip:*) other=$line ;;
      port:*) other=$other:$line ;;
      flags:sentinel) echo "$other" ;;
    esac
    previous=$line
  done
)
# Every sentinel publishes its address on the server, but only every two seconds. So the port is kept in memory for the next time.
port_file=$TMPDIR/kubectl-stateful.sentinel-port
announced_port() {
  command -v sleep >/dev/null || return 0
  (run_client='with_timeout 2.5' && cli SUBSCRIBE __sentinel__:hello </dev/null) | {
    while IFS=, read -r _ announced _; do
      case $announced in '' | *[!0-9]*) ;; *) echo "$announced" | tee "$port_file" 2>/dev/null && break ;; esac
    done
  }
}
