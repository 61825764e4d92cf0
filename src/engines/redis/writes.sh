# Functions that stop the writes of a master, and let them continue. Both ways end with its process.

# Makes clients wait. INFO does not report the pause, which lasts for a year, so the probe reads a file. Fails before Redis 6.2.
pause_clients() {
  : >"$state.paused"
  reply=$(cli CLIENT PAUSE 31536000000 WRITE) || again "the server does not respond"
  if [ "$reply" = OK ]; then return; fi
  rm "$state.paused"
  return 1
}
unpause_clients() {
  expect_ok CLIENT UNPAUSE
  rm -f "$state.paused"
}
# Makes writes fail, by requiring $1 replicas.
raise_min_replicas() {
  set_setting min-replicas-to-write "$1"
  # With a maximum lag of 0, the server ignores that setting. `restore_min_replicas` recognises this value.
  case $(setting min-replicas-max-lag) in
    0) set_setting min-replicas-max-lag 99999 ;;
    '' | *[!0-9]*) again "min-replicas-max-lag is unknown" ;;
  esac
}
# Only the raised values are replaced: $1 may come from a forged journal, and an administrator may have set another value since.
restore_min_replicas() {
  case $(setting min-replicas-max-lag) in
    99999) set_setting min-replicas-max-lag 0 ;;
    '' | *[!0-9]*) again "min-replicas-max-lag is unknown" ;;
  esac
  case $(setting min-replicas-to-write) in
    10000) set_setting min-replicas-to-write "$1" ;;
    '' | *[!0-9]*) again "min-replicas-to-write is unknown" ;;
  esac
  replace_temporary_value min-replicas-max-lag 99999
  replace_temporary_value min-replicas-to-write 10000
}
# Stops the writes until `continue_writes`. With `pause`, clients wait if the server can do that, and with `refuse` they get errors.
stop_writes() {
  if [ "$1" = pause ] || [ -z "$config" ]; then
    if pause_clients; then return; fi
    [ -n "$config" ] || failed "CLIENT PAUSE: $reply"
  fi
  if [ ! -s "$state.min-replicas" ]; then
    earlier_value=$(setting min-replicas-to-write) || again "min-replicas-to-write is unknown"
    echo "$earlier_value" >"$state.min-replicas"
  fi
  raise_min_replicas 10000
}
continue_writes() {
  if [ -e "$state.paused" ]; then unpause_clients; fi
  if [ -s "$state.min-replicas" ]; then restore_min_replicas "$(cat "$state.min-replicas")"; fi
  rm -f "$state.min-replicas" "$state.saved" "$state.outdated"
}
