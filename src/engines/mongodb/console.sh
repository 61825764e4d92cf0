# Runs the shell of MongoDB, or another program without a login: the other tools read no password from their environment.
case ${1--} in
  -*) ;;
  mongosh | mongo) shift ;;
  *) exec "$@" ;;
esac
if [ -n "$password" ]; then
  [ $# -gt 0 ] || set -- --shell
  if [ "$client" = mongosh ]; then
    export CLIENT_USER="${user:-root}" CLIENT_PASSWORD="$password" CLIENT_DATABASE="$database"
    set -- --eval 'void db.getSiblingDB(process.env.CLIENT_DATABASE).auth(process.env.CLIENT_USER, process.env.CLIENT_PASSWORD)' "$@"
  else
    # The old shell cannot read its environment, and accepts only one --eval.
    exec 5<<LOGIN
${user:-root}
$password
$database
LOGIN
    code='var login = cat("/dev/fd/5").split("\n"); db.getSiblingDB(login[2]).auth(login[0], login[1]); login = undefined;'
    if [ "$1" = --eval ] && [ $# -gt 1 ]; then code="$code $2" && shift 2; fi
    set -- --eval "$code" "$@"
  fi
fi
[ -w "${HOME-}" ] || export HOME=/tmp
# shellcheck disable=SC2086 # a list
exec "$client" --quiet --port "$port" $tls_flags "$@"
