# Defines `evaluate`, which runs JavaScript in mongosh, or in the shell `mongo` of old images. The password is in no command line.
client=mongosh
command -v mongosh >/dev/null 2>&1 || client=mongo
command -v "$client" >/dev/null 2>&1 || no_client "no mongosh or mongo found"
user=$(env_or_file MONGO_INITDB_ROOT_USERNAME MONGODB_ROOT_USER)
password=$(env_or_file MONGO_INITDB_ROOT_PASSWORD MONGODB_ROOT_PASSWORD) database=admin
# The Percona Operator for MongoDB has a user that can only read.
if [ -z "$password" ]; then
  user=$(env_or_file MONGODB_CLUSTER_MONITOR_USER) password=$(env_or_file MONGODB_CLUSTER_MONITOR_PASSWORD)
fi
# Where a script has created the users, the pod has only the key with which members log in to each other.
if [ -z "$password" ] && [ -r "$key_file" ]; then
  user=__system password=$(tr -d '[:space:]' <"$key_file") database=local
fi
case $client in mongosh) client_mib=160 ;; *) client_mib=48 ;; esac
run_client() {
  # With --nodb, mongosh accepts no flag for a connection, and the old shell reads no file from a connection string.
  # shellcheck disable=SC2086 # a list
  if [ "$client" = mongo ]; then set -- $tls_flags "$@"; fi
  CLIENT_USER=${user:-root} CLIENT_PASSWORD=$password CLIENT_DATABASE=$database HOME=/tmp "$client" "$@"
}
evaluate() { # SCRIPT ARGUMENT...
  script=$1
  shift
  arguments=
  for argument; do arguments="$arguments\"$(escaped "$argument")\","; done
  # The old shell cannot read its environment.
  printf '%s\n' "${user:-root}" "$password" "$database" |
    with_room "$client_mib" run_client --quiet --norc --nodb --eval '
var isMongosh = typeof process === "object", isRejected = false, args = ['"$arguments"'];
var login = isMongosh ? [process.env.CLIENT_USER, process.env.CLIENT_PASSWORD, process.env.CLIENT_DATABASE] : cat("/dev/stdin").split("\n");
function logIn(host) {
  var address = host || "127.0.0.1:'"$port"'", tls = "'"$(escaped "$tls_query")"'";
  var server = new Mongo(isMongosh && tls ? "mongodb://" + address + "/?directConnection=true&" + tls : address);
  // An arbiter has no users, but reports its role without a login.
  // The old shell returns 0 where mongosh throws AuthenticationFailed.
  if (login[1]) try { isRejected = !server.getDB(login[2]).auth(login[0], login[1]); } catch (error) { isRejected = error.code === 18; }
  return server.getDB("admin");
}
function run(server, command) {
  var reply = server.runCommand(command);
  if (!reply.ok) throw new Error(reply.errmsg);
  return reply;
}
// Without access control, the users in the variables of a pod need not exist.
function isLockedOut(server) {
  if (!isRejected) return false;
  try { return server.runCommand({getCmdLineOpts: 1}).code === 13; } catch (error) { return error.code === 13; }
}
function isPrimary(server) { return run(server, {isMaster: 1}).ismaster; }
'"$script"'
undefined'
}
# Ends the script with the result of such JavaScript, which can be repeated.
change() {
  if output=$(evaluate "$@" 2>&1); then ok; else code=$?; fi
  # With an arbiter, some changes are refused until an administrator sets a default write concern.
  case $output in *setDefaultRWConcern*) failed "$output" ;; esac
  exit_on_error "$code" "$output"
}
