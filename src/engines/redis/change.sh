# Functions for changes. Warnings of the client are on stderr, and its replies on stdout.
case ${pong-} in
  *PONG) ;;
  *) pong=$(cli PING) || again ;;
esac
case $pong in
  *PONG) ;;
  *) exit_on_error 0 "$pong" ;;
esac
if [ "$server_kind" = server ]; then inspect_server "$(query_server)"; fi
# Sends a command whose reply must be OK. If the connection is lost, it is unknown whether it was received.
expect_ok() {
  reply=$(cli "$@")
  case $reply in
    OK*) ;;
    *) failed "$*: $reply" ;;
  esac
}
# Keeps the settings of the start, without passwords, if nobody has changed any. After the first
# CONFIG SET, a value from an argument could not be distinguished from a change in memory.
record_start() {
  if [ -e "$state.start" ] || may_have_run 'config|set'; then return; fi
  read_settings "$config" || again "its settings could not be read"
  printf '%s\n' "$settings" | while read -r name value; do
    case $name in *pass | *auth) ;; *) printf '%s\n' "$name $value" ;; esac
  done >"$state.new" || return 0
  mv "$state.new" "$state.start"
}
# The error does not show the name of a renamed CONFIG, which is a secret.
set_setting() {
  [ -n "$config" ] || failed "$1 cannot be set without the command CONFIG"
  record_start
  reply=$(cli "$config" SET "$1" "$2")
  [ "$reply" = OK ] || failed "CONFIG SET $1 $2: $reply"
}
# Sets $file to the configuration file of this server. Fails if it has none.
find_config() {
  file=$own_file
  [ -n "$file" ]
}
# Keeps the lines of $file that the function $keeps_line accepts, and appends the line $new_line, if
# any. The copy keeps owner and mode.
edit_config() {
  keeps_line=$1 new_line=${2-}
  is_appended=
  {
    cp -p "$file" "$file.new" && {
      while read -r line || [ -n "$line" ]; do
        if "$keeps_line" "$line"; then printf '%s\n' "$line" || failed; fi
      done
      if [ -n "$new_line" ]; then printf '%s\n' "$new_line"; fi
    } <"$file" >"$file.new" && sync "$file.new" && mv "$file.new" "$file"
  } || failed "cannot write $file"
}
# CONFIG REWRITE appends the passwords from the arguments, and those in the file would win over new ones. This line marks what it appends.
config_end='# kubectl-stateful: CONFIG REWRITE follows'
# It also writes all users over the lines of the declared ones, in another order. These comments keep the declarations.
kept_user='# kubectl-stateful keeps: '
is_no_mark() {
  case $1 in
    "$config_end" | "$kept_user"*) return 1 ;;
    'user '*) printf '%s\n' "$kept_user$1" || failed ;;
  esac
}
is_no_appended_credential() {
  case $1 in
    "$config_end") is_appended=yes ;;
    "$kept_user"*) printf '%s\n' "${1#"$kept_user"}" || failed ;;
    'user '*) ;;
    'requirepass '* | 'masterauth '* | 'masteruser '* | 'primaryauth '* | 'primaryuser '*) [ -n "$is_appended" ] || return 0 ;;
    *) return 0 ;;
  esac
  return 1
}
mark_config() { edit_config is_no_mark "$config_end"; }
remove_appended_credentials() {
  case $(cat "$file") in *"$config_end"*) edit_config is_no_appended_credential ;; esac
}
names_no_master() {
  case ${1%%[[:space:]]*} in [Rr][Ee][Pp][Ll][Ii][Cc][Aa][Oo][Ff] | [Ss][Ll][Aa][Vv][Ee][Oo][Ff]) return 1 ;; esac
}
# Saves the configuration of a server, including its role, for the next start. A server without a configuration file cannot save it.
# The arguments are those for another host. Without CONFIG, only a later step on that host saves its role.
send_rewrite() {
  [ -n "$config" ] || return 0
  reply=$(cli "$@" "$config" REWRITE)
  case $reply in
    OK | *'without a config file'* | *'Read-only file system'* | *'unknown command'*) ;;
    *) failed "CONFIG REWRITE: $reply" ;;
  esac
}
write_role() {
  role_info=$(replication_info)
  case $role_info in
    *role:master*) edit_config names_no_master ;;
    *master_port:*) edit_config names_no_master "replicaof $(echo "$role_info" | values_of master_host:) $(echo "$role_info" | values_of master_port:)" ;;
    *) again "its role is unknown" ;;
  esac
}
# Saves the configuration of this server without its credentials, or at least its role.
rewrite_config() {
  # A ConfigMap cannot be written, and starts every pod alike.
  { find_config && [ -w "${file%/*}" ] && [ -w "$file" ]; } || return 0
  if [ -z "$config" ]; then
    write_role
    return
  fi
  mark_config
  send_rewrite
  remove_appended_credentials
}
# Prints the replication section of INFO.
replication_info() { cli "$@" INFO replication | tr -d '\r'; }
