# Functions with which an engine reports where its server keeps data, transaction logs and archives. They need no login.

# Reports the paths that exist as directories, without their symbolic links. A path that does not exist may be the start of the names of
# files, as for a binary log.
at() {
  for place; do
    if [ -d "$place" ]; then
      (cd -P "$place" && printf '//directory %s\n' "$PWD")
    elif [ ! -e "$place" ] && [ -d "${place%/*}" ]; then
      (cd -P "${place%/*}" && printf '//directory %s/%s\n' "$PWD" "${place##*/}")
    fi
  done 2>/dev/null </dev/null
}

# Puts each name and each value of options, variables, properties, YAML, JSON or XML on a line.
split_settings() { tr -s '\0\t\r =:,"<>[]{}\047' '\n'; }

# The command lines of the server and its neighbours. Our own scripts name every setting, so they are left out.
command_lines() {
  for process in $processes; do
    line=$(tr '\0' ' ' <"$process/cmdline")
    case $line in *TMPDIR=/dev/shm*) ;; *) printf '%s\n' "$line" ;; esac
  done 2>/dev/null
}

# Reports the absolute paths that the settings $1 have in the environment, on a command line, in a file that a command line names, or in
# one of the files in the other arguments.
configured() {
  settings=" $1 "
  shift
  words=$(command_lines | split_settings)
  while read -r file; do set -- "$@" "$file"; done <<FILES
$(printf '%s\n' "$words" | sed -nE '/^\/.*\.(cfg|cnf|conf|config|hcl|json|properties|xml|yaml|yml)$/p' | sort -u)
FILES
  {
    printf '%s\n' "$words"
    { env; sed 's/#.*//' "$@"; echo; } 2>/dev/null </dev/null | split_settings
  } | while read -r word; do
    case $word in
      # A command of PostgreSQL has this placeholder for the name of a file in its archive.
      /*%f*) at "${word%%\%f*}" ;;
      /*) if [ -n "${is_value-}" ]; then at "$word"; fi ;;
      -) ;;
      *)
        word=${word#-}
        case $settings in *" ${word#-} "*) is_value=yes ;; *) is_value= ;; esac ;;
    esac
  done
}
