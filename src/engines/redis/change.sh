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
# The same, unless the file is read-only. A ConfigMap cannot be written, and starts every pod alike.
find_writable_config() { find_config && [ -w "${file%/*}" ] && [ -w "$file" ]; }
# Keeps the lines of $file that the function $keeps_line accepts, and appends the lines $new_line, if
# any. The copy keeps owner and mode.
# CONFIG REWRITE would be shorter, but it also writes the arguments into the file: old passwords
# would win over new ones, and a server does not start with a module in both places.
# https://github.com/redis/redis/issues/14178
edit_config() {
  # The script of a killed run may still wait for the same change of role as that of `resume`.
  keeps_line=$1 new_line=${2-} edited=$file.$$.new
  {
    # GNU cp refuses a file that the other script replaces between its stat and its open.
    { cp -p "$file" "$edited" 2>/dev/null || cp -p "$file" "$edited"; } && (
      while read -r line || [ -n "$line" ]; do
        if "$keeps_line" "$line"; then printf '%s\n' "$line" || exit 1; fi
      done
      if [ -n "$new_line" ]; then printf '%s\n' "$new_line"; fi
    ) <"$file" >"$edited" && {
      # Outside the volume, a later time would be reported as an edit that a new pod loses.
      is_on_volume "$file" || touch -r "$file" "$edited"
    } && sync "$edited" && mv "$edited" "$file"
  } || {
    rm -f "$edited"
    failed "cannot write $file"
  }
}
names_no_master() {
  case ${1%%[[:space:]]*} in [Rr][Ee][Pp][Ll][Ii][Cc][Aa][Oo][Ff] | [Ss][Ll][Aa][Vv][Ee][Oo][Ff]) return 1 ;; esac
}
# Saves the role of this server for its next start, if it has a writable configuration file.
save_role() {
  find_writable_config || return 0
  role_info=$(replication_info)
  case $role_info in
    *role:master*) edit_config names_no_master ;;
    *master_port:*) edit_config names_no_master "replicaof $(echo "$role_info" | values_of master_host:) $(echo "$role_info" | values_of master_port:)" ;;
    *) again "its role is unknown" ;;
  esac
}
# A sentinel runs CONFIG REWRITE with each change of a role. If that has saved the temporary value $2
# of the setting $1, replaces it by the present one.
replace_temporary_value() {
  temporary_line="$1 $2"
  find_writable_config || return 0
  case $newline$(cat "$file")$newline in *"$newline$temporary_line$newline"*) ;; *) return 0 ;; esac
  present_value=$(setting "$1") || again "$1 is unknown"
  edit_config is_not_temporary "$1 $present_value"
}
is_not_temporary() { [ "$1" != "$temporary_line" ]; }
# Prints the replication section of INFO.
replication_info() { cli "$@" INFO replication | tr -d '\r'; }
