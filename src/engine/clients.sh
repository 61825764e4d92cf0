# The beginning of the probe for what a client finds. `clients.rs` describes its lines.
pod_address=$1 earlier_answer=$2

# The status of a pod may name any address, and that would get the passwords. The kubelet has written the true one to this file.
is_own_address=
while read -r listed_address _; do
  if [ "$listed_address" = "$pod_address" ]; then is_own_address=yes; fi
done </etc/hosts
[ -n "$is_own_address" ] || pod_address=127.0.0.1
# The kernel lists the listening sockets (state 0A) first.
for socket_table in /proc/net/tcp /proc/net/tcp6; do
  [ -r "$socket_table" ] || continue
  while read -r _ local_address _ socket_state _; do
    case $socket_state in st) continue ;; 0A) ;; *) break ;; esac
    # 127.0.0.1, also mapped to IPv6, and ::1, in little-endian words.
    case ${local_address%:*} in
      0100007F | 0000000000000000FFFF00000100007F | 00000000000000000000000001000000) socket_kind=loopback ;;
      *) socket_kind=listens ;;
    esac
    echo "$socket_kind $((0x${local_address#*:}))"
  done <"$socket_table"
done
# Runs a test that succeeds if the server rejects a password, unless the earlier answer has its result.
# VERSION changes with the password that the server has stored.
test_login_once() { # USER VERSION SESSIONS TEST...
  tested="$1 $2 " sessions=$3
  shift 3
  case $earlier_answer in
    *"rejected $tested"*) verdict=rejected ;;
    *"tried $tested"*) verdict=tried ;;
    *untested*) return ;;
    *) if "$@" </dev/null; then verdict=rejected; else verdict=tried; fi ;;
  esac
  echo "$verdict $tested$sessions"
}
