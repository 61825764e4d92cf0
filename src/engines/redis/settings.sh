# The settings of a server whose command CONFIG may be renamed, disabled or not permitted.

# Sets a variable if $1 is one of these lines of INFO, which end with a carriage return.
read_server_field() {
  set -- "${1%[![:print:]]}"
  case $1 in
    config_file:*) own_file=${1#*:} ;;
    run_id:*) run_id=${1#*:} ;;
    process_id:*) process_id=${1#*:} ;;
    uptime_in_seconds:*) uptime_seconds=${1#*:} ;;
    server_time_usec:*) server_seconds=$((${1#*:} / 1000000)) ;;
    redis_version:*) major_version=${1#*:} && major_version=${major_version%%.*} ;;
  esac
}
# Each start of the client takes time, also while writes pause. So one reply has what most scripts need.
query_server() { printf '%s\n' 'CONFIG GET dir' 'INFO server' 'INFO modules' 'INFO commandstats' | cli; }
# Sets $directives, $directory, and $config to the name of CONFIG, or to nothing. $1 is the output of `query_server`.
inspect_server() {
  server_info=$1
  case $server_info in *config_file:*) ;; *) again "INFO: ${server_info%%"$newline"*}" ;; esac
  each_line read_server_field "$server_info"
  # The prefix of files that apply only to this process.
  state=$TMPDIR/kubectl-stateful.$run_id
  directives=$(
    print_directives "$own_file"
    # The charts of Bitnami pass their files with --include.
    if [ -z "$own_file" ]; then
      for base in redis valkey master primary replica; do
        for file in /opt/bitnami/*/etc/"$base.conf"; do print_directives "$file"; done
      done
    fi
  )
  config=CONFIG reply=$server_info
  case $reply in ERR*)
    config=$(printf '%s\n' "$directives" | while read -r _ name original renamed; do
      case "$name $original" in 'rename-command '*[Cc][Oo][Nn][Ff][Ii][Gg]*) unquoted "$renamed" ;; esac
    done)
    if [ -n "$config" ]; then reply=$(cli "$config" GET dir </dev/null) || again "the server does not respond"; fi ;;
  esac
  case $reply in
    "dir$newline"*) directory=${reply#*"$newline"} && directory=${directory%%"$newline"*} ;;
    *)
      config=
      directory=$({ cd -P "/proc/$process_id/cwd" || cd -P "$(directory_as_server || configured dir)" || true; } 2>/dev/null && pwd) ;;
  esac
}
# Only the user of the server may follow the link to its directory. An image that starts as root has a program to become that user.
directory_as_server() {
  owner=$(stat -c %u:%g "/proc/$process_id") || return
  setpriv --reuid "${owner%:*}" --regid "${owner#*:}" --clear-groups readlink "/proc/$process_id/cwd" || gosu "$owner" readlink "/proc/$process_id/cwd"
}
# Prints the setting $1, whose alias is $2. Without CONFIG it fails unless a file sets it.
setting() {
  if [ -z "$config" ]; then
    configured "$@"
    return
  fi
  reply=$(cli "$config" GET "$1" </dev/null) || return
  case $reply in "$1") ;; "$1$newline"*) printf '%s\n' "${reply#*"$newline"}" ;; *) return 1 ;; esac
}
# Whether one of these commands, such as `config|set`, may have run since the start. Before 7.0 the
# statistics have no subcommands.
may_have_run() {
  case $server_info in *Commandstats*) ;; *) return 0 ;; esac
  for command in "$@" "${1%|*}" 'config|resetstat'; do
    case $server_info in *"cmdstat_$command:calls="[1-9]*) return 0 ;; esac
  done
  return 1
}
# Whether one of the files in the arguments was written after the start of the server.
is_edited() {
  [ $# != 0 ] || return 1
  newest=$1
  for candidate in "$@"; do
    # shellcheck disable=SC3013 # dash, bash and BusyBox have it
    if [ "$candidate" -nt "$newest" ]; then newest=$candidate; fi
  done
  written=$(date -r "$newest" +%s 2>/dev/null) || return 1
  [ "$written" -gt $((${server_seconds:-$(date +%s)} - uptime_seconds)) ]
}
# Whether the file $1 is writable, and on a PVC like the data.
is_on_volume() {
  [ -w "$1" ] && [ -w "${1%/*}" ] || return 1
  file_mount='' file_device='' file_root='' data_mount='' data_device=''
  while read -r _ _ device root mount _; do
    case $1/ in "$mount"/*) [ ${#mount} -lt ${#file_mount} ] || file_mount=$mount file_device=$device file_root=$root ;; esac
    case $directory/ in "$mount"/*) [ ${#mount} -lt ${#data_mount} ] || data_mount=$mount data_device=$device ;; esac
  done </proc/self/mountinfo
  case $file_root in '' | *kubernetes.io~empty-dir*) return 1 ;; esac
  [ "$file_device" = "$data_device" ]
}
# Sets $directive_files to the files of $directives.
find_directive_files() {
  directive_files=' '
  each_line add_directive_file "$directives"
}
add_directive_file() {
  case $directive_files in *" ${1%% *} "*) ;; *) directive_files="$directive_files${1%% *} " ;; esac
}
# Sets $settings to lines `setting:NAME "VALUE"` for all settings; $1 is the name of CONFIG.
# The client reads these quotes again.
read_settings() {
  settings='' setting_name=''
  reply=$(cli --no-raw "$1" GET '*' </dev/null) || return
  each_line add_setting "$reply"
}
add_setting() {
  if [ -z "$setting_name" ]; then
    setting_name=${1#*\"}
  else
    settings="$settings${settings:+$newline}setting:${setting_name%\"} ${1#*) }" setting_name=''
  fi
}
