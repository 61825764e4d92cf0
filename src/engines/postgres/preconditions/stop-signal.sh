# Prints how the server learns that its pod stops: "stop direct", "stop shell" if the plugin must pass the signal on, or "stop other"
# and the name of its parent.
print_way_to_stop() {
  { read -r postmaster <"$own_dir/postmaster.pid" && read -r stat <"/proc/$postmaster/stat"; } 2>/dev/null || { echo 'stop other' && return; }
  parent=${stat##*) } && parent=${parent#* } && parent=${parent%% *}
  if [ "$parent" = 0 ]; then echo 'stop direct' && return; fi
  read -r parent_name <"/proc/$parent/comm"
  case $parent:$parent_name in
    1:tini | 1:tini-static | 1:dumb-init | 1:docker-init | 1:catatonit) echo 'stop direct' ;;
    1:*) if is_behind_shell && does_shell_wait && kill -0 "$postmaster" 2>/dev/null; then echo 'stop shell'; else echo "stop other $parent_name"; fi ;;
    *) echo "stop other $parent_name" ;;
  esac
}
# Whether the shell stays until the server has ended. Its exit would kill the server.
does_shell_wait() {
  # The command `wait` of dash and BusyBox ends at SIGINT, the stop signal of the official image.
  case $(cat /proc/1/wchan 2>/dev/null) in *suspend*) return 1 ;; esac
  # pg_ctl gives the server a session of its own, and returns.
  # shellcheck disable=SC2086 # several words
  set -- ${stat##*) }
  [ "$4" != "$postmaster" ]
}
