# Whether the kubelet has updated a ConfigMap since the start. A start script may copy or evaluate its files.
is_config_map_edited() {
  config_maps=
  each_line add_config_map "$(cat /proc/self/mountinfo)"
  # shellcheck disable=SC2086 # a list
  is_edited $config_maps
}
add_config_map() {
  case $1 in *kubernetes.io~configmap/*)
    set -- "${1#* * * * }"
    if [ -e "${1%% *}/..data" ]; then config_maps="$config_maps ${1%% *}/..data"; fi ;;
  esac
}
# Whether the server is known to have started with its present `appendonly`. Enabling it causes a rewrite.
has_mode_of_start() {
  case $answer in *aof_enabled:1*aof_rewrite_in_progress:0*aof_rewrite_scheduled:0*aof_last_rewrite_time_sec:-1*) return 0 ;; esac
  [ -e "$state.start" ] || return 1
  case $(cat "$state.start") in *"setting:appendonly \"$appendonly\""*) ;; *) return 1 ;; esac
}
# Prints which data the next start of this server loads; see `NextStart`. $appendonly and $directory
# are its present settings, and $answer has its INFO.
next_start() {
  is_file_edited='' is_reconfigured='' is_template_changed=''
  find_directive_files
  # shellcheck disable=SC2086 # a list
  if is_edited $directive_files; then is_file_edited=yes; fi
  for file in $directive_files; do
    # A restart of the container resets the statistics, but keeps a rewritten file in an emptyDir.
    # shellcheck disable=SC3013 # dash, bash and BusyBox have it
    case $directives in *"$file rewritten"*) [ "${file%/*}" -ef "$directory" ] || is_template_changed=yes ;; esac
  done
  if [ -n "$config" ] && is_config_map_edited; then is_template_changed=yes; fi
  if may_have_run 'config|set' 'config|rewrite'; then is_reconfigured=yes; fi
  if [ -z "$is_file_edited$is_reconfigured$is_template_changed" ]; then echo same && return; fi

  has_other_path=
  wanted=$(configured dir)
  # shellcheck disable=SC3013 # dash, bash and BusyBox have it
  case $wanted in /*) [ "$wanted" -ef "$directory" ] || has_other_path=yes ;; esac
  if wanted=$(configured dbfilename) && [ "$wanted" != "$(setting dbfilename)" ]; then has_other_path=yes; fi
  if [ "$appendonly" = yes ] && [ -n "$is_file_edited" ]; then
    for path_setting in appendfilename appenddirname; do
      if wanted=$(configured "$path_setting") && present=$(setting "$path_setting") && [ "$wanted" != "$present" ]; then has_other_path=yes; fi
    done
  fi
  # Since 7.0, CONFIG SET cannot change the paths by default. An argument has then set them.
  if [ -n "$has_other_path" ] && { [ -n "$is_file_edited" ] || [ "$(setting enable-protected-configs)" != no ]; }; then
    echo unknown
    return
  fi

  if [ -z "$is_file_edited$is_template_changed" ] && has_mode_of_start; then echo same && return; fi
  # Without CONFIG, a new role is written to the file. The server still has the value of its start, so
  # a file with that value gives the same result whether or not a new pod has it.
  if [ -z "$config$is_reconfigured$is_template_changed" ] && [ "$(configured appendonly || echo no)" = "$appendonly" ]; then
    echo same
    return
  fi
  # The files prove nothing: a new pod may have others, and arguments override them.
  echo either
}
