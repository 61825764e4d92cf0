# Runs the client, or another program with the password in its environment.
case ${1--} in
  -*) ;;
  redis-cli | valkey-cli) shift ;;
  *)
    command -v "$1" >/dev/null || echo "hint: a command for the server needs its client: -- redis-cli $1 ..." >&2
    exec "$@" ;;
esac
# The client replaces this shell, so that it alone receives Ctrl-C.
with_timeout='exec'
cli "$@"
