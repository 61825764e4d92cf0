# Runs the statements $1 in the client of `open-client.sh`. $open_reply has their output, and the error that has ended the client.
in_open_client() {
  open_reply=
  trap '' PIPE
  printf '%s\n' "$1" ";SELECT '${open_marker-}';" 2>/dev/null >&5 || true
  trap - PIPE
  while IFS= read -r open_row <&8; do
    if [ "$open_row" = "$open_marker" ]; then return 0; fi
    open_reply="$open_reply$open_row
"
  done
  return 1
}
# Whether that client still runs. It gets the settings of a new session again.
has_open_client() {
  [ -n "${open_marker-}" ] && in_open_client 'SET SESSION sql_mode = @sql_mode, lock_wait_timeout = @lock_wait_timeout;'
}
# Whether the statements $1 change no other setting of their session.
keeps_session() {
  case $1 in 'SET SESSION lock_wait_timeout = '[0-9]';'* | 'SET SESSION lock_wait_timeout = '[0-9][0-9]';'* | "SET SESSION sql_mode = '';"*)
    set -- "${1#*;}" ;;
  esac
  case $1 in *'SET SESSION'* | *'SET gtid_next'*) return 1 ;; esac
}
