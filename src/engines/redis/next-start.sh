# Prints which data the next start of this server loads; see `NextStart`. $appendonly and $directory
# are its present settings.
next_start() {
  is_file_edited='' is_reconfigured=''
  for file in $(directive_files); do
    if is_edited "$file"; then is_file_edited=yes; fi
    # A restart of the container resets the statistics, but keeps a rewritten file in an emptyDir.
    # shellcheck disable=SC3013 # dash, bash and BusyBox have it
    case $directives in *"$file rewritten"*) [ "${file%/*}" -ef "$directory" ] || is_reconfigured=yes ;; esac
  done
  if may_have_run 'config|set' 'config|rewrite'; then is_reconfigured=yes; fi
  if [ -z "$is_file_edited$is_reconfigured" ]; then echo same && return; fi

  has_other_path=
  wanted=$(configured dir)
  # shellcheck disable=SC3013 # dash, bash and BusyBox have it
  case $wanted in /*) [ "$wanted" -ef "$directory" ] || has_other_path=yes ;; esac
  if wanted=$(configured dbfilename) && [ "$wanted" != "$(setting dbfilename)" ]; then has_other_path=yes; fi
  # Since 7.0, CONFIG SET cannot change the paths by default. An argument has then set them.
  if [ -n "$has_other_path" ] && { [ -n "$is_file_edited" ] || [ "$(setting enable-protected-configs)" != no ]; }; then
    echo unknown
    return
  fi

  # Without CONFIG, a new role is written to the file. The server still has the value of its start, so
  # a file with that value gives the same result whether or not a new pod has it.
  if [ -z "$config$is_reconfigured" ] && [ "$(configured appendonly || echo no)" = "$appendonly" ]; then
    echo same
    return
  fi
  # The files prove nothing: a new pod may have others, and arguments override them.
  echo either
}
