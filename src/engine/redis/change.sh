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
# Saves the configuration of a server, including its role, for the next start. A server without a configuration file cannot save it.
# The arguments are those for another host.
rewrite_config() {
  reply=$(cli "$@" CONFIG REWRITE)
  case $reply in
    OK | *'without a config file'*) ;;
    *) failed "CONFIG REWRITE: $reply" ;;
  esac
}
# Prints the replication section of INFO.
replication_info() { cli "$@" INFO replication | tr -d '\r'; }
