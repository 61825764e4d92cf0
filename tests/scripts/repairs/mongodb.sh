# shellcheck shell=bash
export PATH=$PATH:/opt/mongodb/bin HOME=/tmp
server() { timeout 100 mongod --dbpath /data; }
rows() { mongo --quiet --eval 'db.orders.find().itcount()'; }
stop() { mongod --dbpath /data --shutdown; }

start
mongo --quiet --eval 'db.orders.insertMany([{}, {}, {}])'
stop
wait

echo damage >/data/WiredTiger.turtle
cures mongodb 'wt_try_salvage' 3
