# shellcheck shell=bash disable=SC2016
export PATH=$PATH:/opt/mongodb/bin HOME=/tmp
export MONGODB_ROOT_PASSWORD="n'e\"w" MONGODB_EXTRA_USERNAMES=app,other MONGODB_EXTRA_PASSWORDS=new,other MONGODB_EXTRA_DATABASES=shop,other
start() { mongod --dbpath /data --fork --logpath /tmp/log "$@"; }
stop() { mongod --dbpath /data --shutdown; }
failed_logins() { grep -c 'authentication failed' /tmp/log; }
ln -s /proc/self/fd/0 /dev/stdin
mkdir /opt/bitnami

start
mongo --quiet shop --eval 'db.orders.insert({}); db.createUser({user: "app", pwd: "old", roles: ["read"]});
  db.getSiblingDB("admin").createUser({user: "root", pwd: "old", roles: ["root"]})'
# Without access control, no password matters.
fails grep rejected <(sh /commands/role-Allowed 2>&1 && sh /commands/clients-Allowed '')
stop

for user in root app; do
  start --auth
  status 1
  grep "rejected $user" /tmp/clients
  grep standalone /tmp/clients
  stop
  sh /commands/reset-stopped $user
done
start --auth
[ "$(mongo --quiet shop -u app -p new --eval 'db.orders.count()')" = 1 ]
stop

# The only member of a replica set has started at another address.
unset "${!MONGODB_@}"
is_primary() { [ "$(mongo --quiet --eval 'db.isMaster().ismaster')" = true ]; }
start --replSet rs --bind_ip_all
mongo --quiet --eval 'rs.initiate({_id: "rs", members: [{_id: 0, host: "10.0.0.10:27017"}]})'
soon is_primary
stop
start
mongo --quiet local --eval 'db.system.replset.update({}, {$set: {"members.0.host": "10.0.0.99:27017"}})'
stop
start --replSet rs --bind_ip_all
fails is_primary
soon typed 'readdress-member'
soon is_primary
[ "$(mongo --quiet --eval 'db.isMaster().me')" = db-0.db.shop.svc:27017 ]
