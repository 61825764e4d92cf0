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
# Runs a script of sed on $file. The copy keeps owner and mode.
edit_config() {
  { cp -p "$file" "$file.new" && sed -E "$1" "$file" >"$file.new" && sync "$file.new" && mv "$file.new" "$file"; } || failed "cannot write $file"
}
# CONFIG REWRITE appends the passwords from the arguments, and those in the file would win over new ones. This line marks what it appends.
config_end='# kubectl-stateful: CONFIG REWRITE follows'
mark_config() { edit_config "/^$config_end/d; \$a $config_end"; }
remove_appended_credentials() { edit_config "/^$config_end/,\$ {/^($config_end|(requirepass|(master|primary)(auth|user)|user) )/d;}"; }
# Saves the configuration of a server, including its role, for the next start. A server without a configuration file cannot save it.
# The arguments are those for another host.
send_rewrite() {
  reply=$(cli "$@" CONFIG REWRITE)
  case $reply in
    OK | *'without a config file'*) ;;
    *) failed "CONFIG REWRITE: $reply" ;;
  esac
}
# The same for this server, without its credentials.
rewrite_config() {
  find_config || return 0
  mark_config
  send_rewrite
  remove_appended_credentials
}
# Prints the replication section of INFO.
replication_info() { cli "$@" INFO replication | tr -d '\r'; }
