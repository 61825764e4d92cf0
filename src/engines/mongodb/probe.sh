# Queries the local member. With arguments, adds, removes or steps down a member through the primary: COMMAND SET HOST [MEMBER].
command -v mongosh >/dev/null 2>&1 || no_client "no mongosh found"
user=$(env_or_file MONGO_INITDB_ROOT_USERNAME MONGODB_ROOT_USER)
password=$(env_or_file MONGO_INITDB_ROOT_PASSWORD MONGODB_ROOT_PASSWORD) database=admin
# The Percona Operator for MongoDB has a user that can only read.
if [ -z "$password" ]; then
  user=$(env_or_file MONGODB_CLUSTER_MONITOR_USER) password=$(env_or_file MONGODB_CLUSTER_MONITOR_PASSWORD)
fi
# The MongoDB Community Operator mounts only the key with which members log in to each other. It is used only to read.
key_file=/var/lib/mongodb-mms-automation/authentication/keyfile
if [ -z "$password" ] && [ $# -eq 0 ] && [ -r "$key_file" ]; then
  user=__system password=$(tr -d '[:space:]' <"$key_file") database=local
fi
CLIENT_USER=${user:-root} CLIENT_PASSWORD=$password CLIENT_DATABASE=$database HOME=/tmp
CLIENT_COMMAND=${1-} CLIENT_HOST=${3-} CLIENT_MEMBER=${4-}
export CLIENT_USER CLIENT_PASSWORD CLIENT_DATABASE CLIENT_COMMAND CLIENT_HOST CLIENT_MEMBER HOME
# With the name of the replica set, mongosh connects to the primary.
uri=mongodb://127.0.0.1:${MONGODB_PORT_NUMBER:-27017}/
if [ $# -gt 0 ]; then uri="$uri?replicaSet=$2"; else uri="$uri?directConnection=true"; fi
query() {
  mongosh --quiet --norc "$uri" --eval '
// An arbiter has no users, but the hello command needs no login.
if (process.env.CLIENT_PASSWORD) try { db.getSiblingDB(process.env.CLIENT_DATABASE).auth(process.env.CLIENT_USER, process.env.CLIENT_PASSWORD) } catch (error) {}
if (process.env.CLIENT_COMMAND) {
  const listed = rs.conf().members.some(member => member.host === process.env.CLIENT_HOST);
  if (process.env.CLIENT_COMMAND === "remove" && listed) rs.remove(process.env.CLIENT_HOST);
  if (process.env.CLIENT_COMMAND === "step-down" && db.hello().primary === process.env.CLIENT_HOST) rs.stepDown();
  if (process.env.CLIENT_COMMAND === "add" && !listed) rs.add(EJSON.parse(process.env.CLIENT_MEMBER));
} else {
  const printSection = (name, read) => { try { const output = EJSON.stringify(read()); print("# " + name + "\n" + output) } catch (error) {} };
  printSection("hello", () => db.hello());
  printSection("status", () => rs.status());
  printSection("configuration", () => rs.conf());
  printSection("version", () => db.version());
  printSection("connections", () => db.serverStatus().connections.current);
  print("# end");
}'
}
if [ $# -gt 0 ]; then
  if output=$(query 2>&1); then ok; else code=$?; fi
  # With an arbiter, some changes are refused until an administrator sets a default write concern.
  case $output in *setDefaultRWConcern*) failed "$output" ;; esac
  exit_on_error "$code" "$output"
fi
output=$(query) || exit
# With a read-only /tmp, mongosh prints a warning on stdout.
printf '%s\n' "$output" | sed '/^Warning: /d'
