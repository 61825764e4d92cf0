# Functions for a server whose shell, as process 1, does not pass the stop signal on. It would run until it is killed.

# Whether process 1 is a shell without a handler for SIGTERM. The kernel sends it no signal that it does not handle.
is_behind_shell() {
  first=$(tr '\0' ' ' </proc/1/cmdline) && first=${first%% *} || return 1
  case ${first##*/} in sh | bash | dash | ash) ;; *) return 1 ;; esac
  while read -r field mask; do
    # The bit of SIGTERM among the signals that it handles.
    case $field$mask in SigCgt:*[4-7c-f]???) return 1 ;; esac
  done </proc/1/status
}
# Sends the signal $1 to the child of that shell that has one of the other arguments as its name. It is only for a pod that is
# terminating, whose container does not start again.
pass_stop_signal() {
  signal=$1
  shift
  is_behind_shell || return 0
  # A preStop hook comes first. It has begun by then, and has no parent in the container.
  sleep 1
  read -r uptime _ </proc/uptime
  server=
  for file in /proc/[0-9]*/stat; do
    read -r pid name _ parent _ _ _ _ _ _ _ _ _ _ _ _ _ _ _ _ _ started _ 2>/dev/null <"$file" || continue
    name=${name#(} && name=${name%)}
    case "$parent: $* " in
      0:*)
        # Neither have the shells of the plugin, whose name is $0.
        case $pid:$(tr '\0' ' ' 2>/dev/null <"/proc/$pid/cmdline") in 1:* | *"$0"*) ;; *) return 0 ;; esac
        ;;
      # The pod may be a new one already.
      1:*" $name "*) if [ $((${uptime%.*} - started / 100)) -gt 10 ]; then server=$pid; fi ;;
    esac
  done
  if [ -n "$server" ]; then kill -"$signal" "$server"; fi
}
