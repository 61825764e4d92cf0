# Functions for changes. Warnings of the client are on stderr, and its replies on stdout.
if ! pong=$(cli PING); then again; fi
case $pong in
  *PONG) ;;
  *) exit_on_error 0 "$pong" ;;
esac
# Sends a command whose reply must be OK. If the connection is lost, it is unknown whether it was received.
expect_ok() {
  reply=$(cli "$@")
  case $reply in
    OK*) ;;
    *) failed "$*: $reply" ;;
  esac
}
# Sets $file to the configuration file of this server. Fails if it has none.
find_config() {
  file=$(cli INFO server)
  case $file in *config_file:*) ;; *) again "its configuration file is unknown" ;; esac
  file=${file#*config_file:}
  file=${file%%[![:print:]]*}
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
is_no_mark() { [ "$1" != "$config_end" ]; }
is_no_appended_credential() {
  case $is_appended:$1 in
    *:"$config_end") is_appended=yes && return 1 ;;
    'yes:requirepass '* | 'yes:masterauth '* | 'yes:masteruser '* | 'yes:primaryauth '* | 'yes:primaryuser '* | 'yes:user '*) return 1 ;;
  esac
}
mark_config() { edit_config is_no_mark "$config_end"; }
remove_appended_credentials() { edit_config is_no_appended_credential; }
# Saves the configuration of a server, including its role, for the next start. A server without a configuration file cannot save it.
# The arguments are those for another host.
send_rewrite() {
  reply=$(cli "$@" CONFIG REWRITE)
  case $reply in
    OK | *'without a config file'* | *'Read-only file system'*) ;;
    *) failed "CONFIG REWRITE: $reply" ;;
  esac
}
# The same for this server, without its credentials.
rewrite_config() {
  # A ConfigMap cannot be written, and starts every pod alike.
  { find_config && [ -w "${file%/*}" ] && [ -w "$file" ]; } || return 0
  mark_config
  send_rewrite
  remove_appended_credentials
}
# Prints the replication section of INFO.
replication_info() { cli "$@" INFO replication | tr -d '\r'; }
