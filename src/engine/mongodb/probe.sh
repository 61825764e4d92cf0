# Queries the local member. With arguments, adds or removes a member through the primary: COMMAND SET HOST [MEMBER].
command -v mongosh >/dev/null 2>&1 || failed "mongosh not found in the container"
user=$(given MONGO_INITDB_ROOT_USERNAME MONGODB_ROOT_USER)
ASK_USER=${user:-root} ASK_PASSWORD=$(given MONGO_INITDB_ROOT_PASSWORD MONGODB_ROOT_PASSWORD) HOME=/tmp
ASK_ORDER=${1-} ASK_HOST=${3-} ASK_MEMBER=${4-}
export ASK_USER ASK_PASSWORD ASK_ORDER ASK_HOST ASK_MEMBER HOME
# With the name of the replica set, mongosh connects to the primary.
at=mongodb://127.0.0.1:${MONGODB_PORT_NUMBER:-27017}/
if [ $# -gt 0 ]; then at="$at?replicaSet=$2"; else at="$at?directConnection=true"; fi
query() {
  mongosh --quiet --norc "$at" --eval '
// An arbiter has no users, but the hello command needs no login.
if (process.env.ASK_PASSWORD) try { db.getSiblingDB("admin").auth(process.env.ASK_USER, process.env.ASK_PASSWORD) } catch (refused) {}
if (process.env.ASK_ORDER) {
  const listed = rs.conf().members.some(member => member.host === process.env.ASK_HOST);
  if (process.env.ASK_ORDER === "remove" && listed) rs.remove(process.env.ASK_HOST);
  if (process.env.ASK_ORDER === "add" && !listed) rs.add(EJSON.parse(process.env.ASK_MEMBER));
} else {
  const tell = (word, ask) => { try { const said = EJSON.stringify(ask()); print("# " + word + "\n" + said) } catch (refused) {} };
  tell("hello", () => db.hello());
  tell("status", () => rs.status());
  tell("configuration", () => rs.conf());
  tell("version", () => db.version());
  tell("connections", () => db.serverStatus().connections.current);
  print("# end");
}'
}
if [ $# -gt 0 ]; then
  attempt query
  ok
fi
query
