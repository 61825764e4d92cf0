# Gives a user of a stopped standalone server the password that the pod has for it.
account=${1:-$admin}

find_password "$account" || failed "the pod has no password for $account"
for dir in "${MONGODB_DATA_DIR:-/bitnami/mongodb/data/db}" /data/db /data /var/lib/mongodb ''; do
  if [ -e "$dir/WiredTiger" ]; then break; fi
done
[ -n "$dir" ] || failed "no data directory in /data, /var/lib/mongodb or /bitnami"
start_standalone_as_found "$dir"
trap stop_standalone EXIT
user=$account password=$account_password
if [ "$account" != "$admin" ]; then database=$application_database; fi
evaluate '
var server = new Mongo("127.0.0.1:27017"), users = server.getDB(login[2]);
if (server.getDB("local").getCollection("system.replset").findOne()) throw new Error("this is a member of a replica set: the change would not replicate");
// The images create users only in an empty data directory.
if (run(users, {usersInfo: login[0]}).users.length) run(users, {updateUser: login[0], pwd: login[1]});
else run(users, {createUser: login[0], pwd: login[1], roles: [login[0] === args[0] ? "root" : "readWrite"]});' "$admin" || exit
echo "$account now has the password of the pod"
