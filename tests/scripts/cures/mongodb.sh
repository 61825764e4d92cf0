# shellcheck shell=bash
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
