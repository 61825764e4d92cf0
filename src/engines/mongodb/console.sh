# Runs the shell of MongoDB, or another program without a login: the other tools read no password from their environment.
case ${1--} in
  -*) ;;
  mongosh | mongo) shift ;;
  *) exec "$@" ;;
esac
if [ -n "$password" ]; then
  [ "$client" = mongosh ] || no_client "no mongosh found, and the old shell cannot read a password from its environment"
  [ $# -gt 0 ] || set -- --shell
  export CLIENT_USER="${user:-root}" CLIENT_PASSWORD="$password"
  set -- --eval 'void db.getSiblingDB("admin").auth(process.env.CLIENT_USER, process.env.CLIENT_PASSWORD)' "$@"
fi
[ -w "${HOME-}" ] || export HOME=/tmp
# shellcheck disable=SC2086 # a list
exec "$client" --quiet --port "$port" $tls_flags "$@"
