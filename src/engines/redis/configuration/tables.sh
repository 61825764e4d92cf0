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
  found=absent sought=$2
  each_line match_entry "$1"
}
match_entry() { case $1 in "$sought "?*) found=${1#* } ;; esac; }
has_line() { case $newline$1$newline in *"$newline$2$newline"*) ;; *) return 1 ;; esac; }
has_entry() { case $newline$1 in *"$newline$2 "*) ;; *) return 1 ;; esac; }
# Turns a line of ACL LIST into one of a table. Loading a user adds a flag that is the default.
print_user() {
  case $1 in *' sanitize-payload'*) set -- "${1%% sanitize-payload*}${1#* sanitize-payload}" ;; esac
  case $1 in 'user '*) printf '%s\n' "user:${1#* }" ;; esac
}
# Whether the file $1 was written after the init containers, and before this container got its /dev.
is_from_earlier_container() {
  [ -n "${initialized_seconds-}" ] || return 1
  written=$(date -r "$1" +%s) || return 1
  # shellcheck disable=SC3013 # dash, bash and BusyBox have it
  [ "$written" -gt "$initialized_seconds" ] && [ /dev -nt "$1" ]
}
# Whether the file $1 may differ from that of a new pod. A ConfigMap can have the mark of CONFIG REWRITE too.
# Only a probe has $initialized_seconds.
may_be_changed() { [ -z "${initialized_seconds+known}" ] || is_edited "$1" || is_from_earlier_container "$1"; }
# Sets $name to the name under which the tables have the setting $1.
resolve_alias() {
  name=$1
  case $name in
    *slave*) name=${name%%slave*}replica${name#*slave} ;;
    *ziplist*) [ "$major_version" -lt 7 ] || name=${name%%ziplist*}listpack${name#*ziplist} ;;
    lua-time-limit) [ "$major_version" -lt 7 ] || name=busy-reply-threshold ;;
  esac
}
# Adds the directive $1 to the tables $declared and $on_volume, and its file to $edited_files if a new pod would lack an edit.
declare_directive() {
  file=${1%% *} name=${1#* } value=${1#* * }
  name=${name%% *}
  if [ "$file" != "$previous_file" ]; then
    previous_file=$file place=template
    if is_on_volume "$file"; then
      place=volume
    elif [ -n "$config" ] && [ -w "$file" ] && has_line "$directives" "$file rewritten" && may_be_changed "$file"; then
      place=memory
      # A restart of the container resets the statistics, but keeps a file in an emptyDir.
      is_edited "$file" || has_started_rewritten=yes
    elif [ -w "$file" ] && is_edited "$file"; then
      edited_files="$edited_files $file"
      if [ -n "$config" ]; then place=memory; fi
    elif [ -w "$file" ] && is_from_earlier_container "$file"; then
      edited_files="$edited_files $file"
    fi
  fi
  # An editor and CONFIG REWRITE change lines in place, so no line of such a file shows the value of a new pod.
  if [ "$place" = memory ] && [ "$name" != loadmodule ]; then return; fi
  case $name in
    rewritten | rename-command) return ;;
    save)
      case $value in '""' | "''") points= ;; *) points=${points:+$points }$(unquoted "$value") ;; esac
      value=$points ;;
    *) resolve_alias "$name" ;;
  esac
  case $name:$value in
    user:*) declaration=user:$value ;;
    loadmodule:*)
      if [ "$place" = memory ] && may_have_run 'module|load' 'module|loadex'; then return; fi
      declaration="module:$(unquoted "${value%% *}") loaded" ;;
    "$name":[\"\']*) declaration="setting:$name $value" ;;
    *) declaration="setting:$name \"$value\"" ;;
  esac
  declared=$declared$declaration$newline
  if [ "$place" = volume ]; then on_volume=$on_volume$declaration$newline; fi
}
# Sets the tables $running, $declared and $on_volume, and $started if the settings of the start are known.
read_tables() {
  if [ -n "$config" ]; then
    { read_settings "$config" && has_entry "$settings" setting:maxmemory; } || again "its settings could not be read"
    look_up "$settings" setting:aclfile
    case $found in absent | '""') acl_file= ;; *) acl_file=$(unquoted "$found") ;; esac
  else
    acl_file=$(configured aclfile) || acl_file=
  fi
  case $acl_file in '' | /*) ;; *) acl_file=$directory/$acl_file ;; esac
  if [ -n "$acl_file" ]; then directives=$directives$newline$(print_directives "$acl_file"); fi
  declared='' on_volume='' previous_file='' points='' edited_files='' has_started_rewritten=''
  each_line declare_directive "$directives"

  if [ -n "$config" ]; then
    running=$settings
  elif may_have_run 'config|set'; then
    failed "another user has changed settings that this one may not read"
  else
    running=$(printf '%s\n' "$declared" | lines_like 'setting:*')
  fi
  started=$running are_settings_changed=''
  if [ -n "$has_started_rewritten" ]; then
    are_settings_changed=yes started=''
  elif may_have_run 'config|set'; then
    are_settings_changed=yes
    started=$(cat "$state.start" 2>/dev/null) || started=
  fi

  users=$(cli ACL LIST </dev/null) || again "its users could not be read"
  users=$(each_line print_user "$users")
  are_users_changed=$has_started_rewritten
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
  "${client%-cli}-server" --port 0 --unixsocket "$scratch/s" --dir "$scratch" </dev/null >/dev/null 2>&1 3>&- &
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
  read_settings CONFIG || exit
  printf '%s\n' "$settings" | while read -r entry value; do
    if [ "$entry" = setting:appendonly ]; then value=$found; fi
    printf '%s\n' "$entry $value"
  done
  listing=$(printf '%s\n' "CONFIG SET requirepass \"$(escaped "$password")\"" 'ACL LIST' 'SHUTDOWN NOSAVE' | cli)
  each_line print_user "$listing" | while read -r entry value; do
    case $entry in
      user:declared-*) printf '%s\n' "user:${entry#*-} $value" ;;
      user:default) has_entry "$declared" "$entry" || printf '%s\n' "$entry $value" ;;
    esac
  done
)
# Like `choose_expected`, without a second server: a value counts as changed unless a file has the same.
estimate_expected() {
  expected="$1 unknown"
  has_entry "$declared" "$1" || return 0
  look_up "$declared" "$1"
  amount=${found#\"} && amount=${amount%[kKmMgG][bB]\"}
  case $amount:$found in
    0* | :* | *[!0-9]*:*) ;;
    *[kK]?\") found=\"$((amount << 10))\" ;;
    *[mM]?\") found=\"$((amount << 20))\" ;;
    *[gG]?\") found=\"$((amount << 30))\" ;;
  esac
  expected="$1 $found"
}
# Sets $expected to the table in which the entry $1 with the value $2 has the value of the next start.
choose_expected() {
  case $1 in
    user:*) if [ -z "$are_users_changed" ]; then expected=$running && return; fi ;;
    *)
      expected=$started
      if has_line "$started" "$1 $2"; then return; fi
      if [ -n "$started" ] && ! has_entry "$on_volume" "$1"; then return; fi ;;
  esac
  if [ -n "${estimates_places-}" ]; then
    estimate_expected "$1"
    return
  fi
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
    'setting:min-replicas-to-write "10000"' | 'setting:min-replicas-max-lag "99999"') place=template ;;
    'setting:save "2000000000 2000000000"' | 'setting:shutdown-on-sigterm "nosave force"') place=template ;;
    user:*) place=memory ;;
    # The defaults of a module are unknown.
    *) if has_entry "$expected" "$1" && ! is_fixed "${1#*:}"; then place=memory; fi ;;
  esac
}
