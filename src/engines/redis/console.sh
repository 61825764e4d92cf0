# Runs the client, or another program with the password in its environment.
case ${1--} in
  -*) ;;
  redis-cli | valkey-cli) shift ;;
  *)
    command -v "$1" >/dev/null || echo "hint: a command for the server needs its client: -- redis-cli $1 ..." >&2
    exec "$@" ;;
esac
# An old client would write a file of that name, and succeed with an empty output.
if [ "$*" = '--rdb -' ]; then
  case $("$client" --help 2>&1) in *'"-" to write to stdout'*) ;; *) echo "this $client cannot print a dump" >&2 && exit 1 ;; esac
fi
# The client replaces this shell, so that it alone receives Ctrl-C.
run_client='exec'
# In a cluster, -c follows a key to its node. Elsewhere it has no effect.
cli -c "$@"
