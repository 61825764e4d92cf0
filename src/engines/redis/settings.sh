# The settings of a server whose command CONFIG may be renamed, disabled or not permitted.

# Prints the field $1 of $server_info.
server_field() {
  set -- "${server_info#*"$newline$1":}"
  printf '%s\n' "${1%%[![:print:]]*}"
}
# Each start of the client takes time, also while writes pause. So one reply has what most scripts need.
query_server() { printf '%s\n' 'CONFIG GET dir' 'INFO server' 'INFO commandstats' | cli; }
# Sets $directives, $directory, and $config to the name of CONFIG, or to nothing. $1 is the output of `query_server`.
inspect_server() {
  server_info=$1
  case $server_info in *config_file:*) ;; *) again "INFO: ${server_info%%"$newline"*}" ;; esac
  own_file=$(server_field config_file)
  # The prefix of files that apply only to this process.
  state=$TMPDIR/kubectl-stateful.$(server_field run_id)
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
      # Only the user of the server may follow this link.
      directory=$({ cd -P "/proc/$(server_field process_id)/cwd" || cd -P "$(configured dir)" || true; } 2>/dev/null && pwd) ;;
  esac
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
# Whether the file $1 was written after the start of the server.
is_edited() {
  written=$(date -r "$1" +%s 2>/dev/null) || return 1
  [ "$written" -gt $(($(date +%s) - $(server_field uptime_in_seconds))) ]
}
# Prints the files of $directives.
directive_files() {
  printf '%s\n' "$directives" | while read -r file _; do
    if [ "$file" != "${previous_file-}" ]; then echo "$file"; fi
    previous_file=$file
  done
}
# Turns the reply to CONFIG GET with --no-raw into lines `setting:NAME "VALUE"`. The client reads these quotes again.
as_settings() {
  while read -r _ name && read -r _ value; do
    name=${name#\"}
    printf '%s\n' "setting:${name%\"} $value"
  done
}
