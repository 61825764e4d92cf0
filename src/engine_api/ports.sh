# Prints `listens PORT` or `loopback PORT` for each TCP port of the pod.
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
