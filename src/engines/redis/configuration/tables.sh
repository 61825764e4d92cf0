# Tables of settings and users, with lines `setting:NAME "VALUE"` and `user:NAME RULES`. A server does
# not record where a value comes from, so its values are compared with those of its start and its files.

# Whether the setting $1 is the same for all members and roles, and no alias. `requirepass` is part of the default user.
is_compared() {
  case $1 in
    replicaof | masterauth | masteruser | primaryauth | primaryuser | replica-priority | replica-read-only | cluster-replica-no-failover) return 1 ;;
    *announce* | bind* | port | *-port | unixsocket* | availability-zone | *cpulist | requirepass | rdma-*) return 1 ;;
    dir | *file | *filename | *dirname | tls-*-dir | *-pass | daemonize | supervised | syslog-* | *proc-title* | always-show-logo) return 1 ;;
    *slave*) return 1 ;;
    *ziplist* | lua-time-limit) [ "$major_version" -lt 7 ] ;;
  esac
}
# Whether CONFIG SET rejects the setting $1, or the connections between members depend on it.
is_fixed() {
  case $1 in
    databases | cluster-databases | cluster-enabled | io-threads* | tcp-backlog | rdbchecksum | disable-thp | enable-* | socket-mark-id | tls-*) ;;
    *) return 1 ;;
  esac
}
# Sets $found to the last value of the entry $2 in the table $1, or to `absent`.
look_up() {
  found=$(printf '%s\n' "$1" | values_of "$2 ")
  found=${found##*"$newline"}
  found=${found:-absent}
}
has_line() { case $newline$1$newline in *"$newline$2$newline"*) ;; *) return 1 ;; esac; }
has_entry() { case $newline$1 in *"$newline$2 "*) ;; *) return 1 ;; esac; }
# Turns the reply to ACL LIST into a table. Loading a user adds a flag that is the default.
as_users() {
  while read -r word name rules; do
    case $rules in *' sanitize-payload'*) rules=${rules%% sanitize-payload*}${rules#* sanitize-payload} ;; esac
    if [ "$word" = user ]; then printf '%s\n' "user:$name $rules"; fi
  done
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
# Prints the directives as a table, with `volume` or `template` before each line.
print_declared() {
  printf '%s\n' "$directives" | {
    previous_file='' points='' rewritten_file=''
    while read -r file name value; do
      # A server without files and arguments has only empty lines.
      [ -n "$file" ] || continue
      if [ "$file" != "$previous_file" ]; then
        previous_file=$file place=template
        if is_on_volume "$file"; then place=volume; fi
      fi
      # A new pod does not have the lines that were appended to a file of the template.
      if [ "$place $name" = 'template rewritten' ]; then rewritten_file=$file; fi
      if [ "$file" = "$rewritten_file" ]; then continue; fi
      case $name in
        rewritten | rename-command) continue ;;
        user) printf '%s\n' "$place user:$value" && continue ;;
        loadmodule) printf '%s\n' "$place module:$(unquoted "${value%% *}") loaded" && continue ;;
        save)
          case $value in '""' | "''") points= ;; *) points=${points:+$points }$(unquoted "$value") ;; esac
          value=$points ;;
        *slave*) name=${name%%slave*}replica${name#*slave} ;;
        *ziplist*) [ "$major_version" -lt 7 ] || name=${name%%ziplist*}listpack${name#*ziplist} ;;
        lua-time-limit) [ "$major_version" -lt 7 ] || name=busy-reply-threshold ;;
      esac
      case $value in \"* | \'*) ;; *) value=\"$value\" ;; esac
      printf '%s\n' "$place setting:$name $value"
    done
  }
}
# Sets the tables $running, $declared and $on_volume, and $started if the settings of the start are known.
read_tables() {
  major_version=$(server_field redis_version) && major_version=${major_version%%.*}
  acl_file=$(setting aclfile) || acl_file=
  case $acl_file in '' | /*) ;; *) acl_file=$directory/$acl_file ;; esac
  directives=$directives$newline$(print_directives "$acl_file")
  declared=$(print_declared)
  on_volume=$(printf '%s\n' "$declared" | values_of 'volume ')
  declared=$(printf '%s\n' "$declared" | while read -r _ line; do printf '%s\n' "$line"; done)

  if [ -n "$config" ]; then
    running=$(cli --no-raw "$config" GET '*' </dev/null | as_settings)
    has_entry "$running" setting:maxmemory || again "its settings could not be read"
  elif may_have_run 'config|set'; then
    failed "another user has changed settings that this one may not read"
  else
    running=$(printf '%s\n' "$declared" | lines_like 'setting:*')
  fi
  started=$running are_settings_changed=''
  if may_have_run 'config|set'; then
    are_settings_changed=yes
    started=$(cat "$state.start" 2>/dev/null) || started=
  fi

  users=$(cli ACL LIST </dev/null) || again "its users could not be read"
  users=$(printf '%s\n' "$users" | as_users)
  are_users_changed=
  if may_have_run 'acl|setuser' 'acl|deluser'; then
    [ -n "$users" ] || failed "its users could not be read"
    are_users_changed=yes
    # A restart would bring a deleted user back, so the deletion is an entry too.
    deleted=$({ printf '%s\n' "$declared" && cat "$state.deleted" 2>/dev/null; } | while read -r entry _; do
      case $entry in user:*) has_entry "$users${listed-}" "$entry" || printf '%s\n' "$entry deleted" ;; esac
      case $entry in user:*) listed="${listed-}$newline$entry " ;; esac
    done)
    users=$users${deleted:+$newline}$deleted
  fi
  running=$running$newline$users
  filed=
}
# Prints the commands that configure the server of `print_filed`. Its users get a prefix, so that it keeps its own.
print_declarations() {
  printf '%s\n' "$declared" | while read -r entry value; do
    case $entry in
      setting:appendonly) ;;
      setting:*) if is_compared "${entry#*:}"; then printf '%s\n' "CONFIG SET ${entry#*:} $value"; fi ;;
      user:*) printf '%s\n' "ACL SETUSER declared-${entry#*:} $value" ;;
    esac
  done
}
# Prints the table of a server that starts with these files. Only the program knows its defaults, and
# the normal form of a value. So it runs for a moment: without data, network, modules or paths of the files.
print_filed() (
  scratch=$state.$$
  mkdir -m 700 "$scratch" || exit
  $with_timeout "${client%-cli}-server" --port 0 --unixsocket "$scratch/s" --dir "$scratch" </dev/null >/dev/null 2>&1 3>&- &
  trap 'kill $! 2>/dev/null || true; wait; rm -rf "$scratch"' EXIT
  socket=$scratch/s polls=150
  log_in_as '' ''
  until replies; do
    polls=$((polls - 1))
    [ "$polls" != 0 ] || exit 1
    sleep 0.02
  done
  print_declarations | cli >/dev/null
  # appendonly would start a child process.
  look_up "setting:appendonly \"no\"$newline$declared" setting:appendonly
  cli --no-raw CONFIG GET '*' </dev/null | as_settings | while read -r entry value; do
    if [ "$entry" = setting:appendonly ]; then value=$found; fi
    printf '%s\n' "$entry $value"
  done
  listing=$(printf '%s\n' "CONFIG SET requirepass \"$(escaped "$password")\"" 'ACL LIST' 'SHUTDOWN NOSAVE' | cli | as_users)
  printf '%s\n' "$listing" | while read -r entry value; do
    case $entry in
      user:declared-*) printf '%s\n' "user:${entry#*-} $value" ;;
      user:default) has_entry "$declared" "$entry" || printf '%s\n' "$entry $value" ;;
    esac
  done
)
# Sets $expected to the table in which the entry $1 with the value $2 has the value of the next start.
choose_expected() {
  case $1 in
    user:*) if [ -z "$are_users_changed" ]; then expected=$running && return; fi ;;
    *)
      expected=$started
      if has_line "$started" "$1 $2"; then return; fi
      if [ -n "$started" ] && ! has_entry "$on_volume" "$1"; then return; fi ;;
  esac
  if [ -z "$filed" ]; then
    filed=$(print_filed) || filed=
    has_entry "$filed" setting:maxmemory || failed "its configuration files could not be evaluated"
  fi
  expected=$filed
}
# Sets $place for the entry $1 with the value $2.
locate_entry() {
  place=template
  if has_entry "$on_volume" "$1"; then place=volume; fi
  case $are_settings_changed:$1 in :setting:*) return ;; esac
  choose_expected "$1" "$2"
  if has_line "$expected" "$1 $2"; then return; fi
  case "$1 $2" in
    # The temporary values of a run must not spread.
    'setting:min-replicas-to-write "10000"' | 'setting:min-replicas-max-lag "99999"' | 'setting:save "2000000000 2000000000"') place=template ;;
    user:*) place=memory ;;
    # The defaults of a module are unknown.
    *) if has_entry "$expected" "$1" && ! is_fixed "${1#*:}"; then place=memory; fi ;;
  esac
}
