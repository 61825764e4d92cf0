# shellcheck shell=bash disable=SC2154
cli() { REDISCLI_AUTH=old redis-cli -e "$@"; }
shows() { cli INFO | grep "$1"; }
failed_logins() { cli INFO errorstats | sed -n 's/.*WRONGPASS:count=\([0-9]*\).*/\1/p' | grep . || echo 0; }

export REDIS_PASSWORD=new
redis-server --dir /data --requirepass old --appendonly yes >/tmp/log 2>&1 &
soon cli PING
status 1
[ "$code" = 76 ]
echo 'requirepass old' >/data/redis.conf
status 1
grep 'rejected default' /tmp/clients
rm /data/redis.conf
fails typed 'reset-password' <<<wrong
typed 'reset-password' <<<old
status 0
[ "$code" = 0 ]

cli CONFIG SET maxmemory 1
fails cli SET order 1
typed 'set-maxmemory-mib 64'
[ "$(cli CONFIG GET maxmemory | tail -n 1)" = 67108864 ]
cli SET order 1

cli BLPOP nothing 0 >/dev/null 2>&1 &
soon shows blocked_clients:1
typed 'disconnect-clients'
soon shows blocked_clients:0

mkdir /data/dump.rdb
cli BGSAVE
soon fails cli SET order 2
rmdir /data/dump.rdb
typed 'save-snapshot'
soon cli SET order 2

mkdir /data/appendonlydir/appendonly.aof.2.base.rdb
cli BGREWRITEAOF
soon shows aof_last_bgrewrite_status:err
rmdir /data/appendonlydir/appendonly.aof.2.base.rdb
typed 'rewrite-aof'
soon shows aof_last_bgrewrite_status:ok

cli CONFIG SET repl-diskless-sync no bind 127.0.0.1 protected-mode yes
fails cli -h 10.0.0.10 PING
typed 'dump-without-disk'
typed 'listen-on-all-addresses'
typed 'end-protected-mode'
cli -h 10.0.0.10 PING
[ "$(cli CONFIG GET repl-diskless-sync | tail -n 1) $(cli CONFIG GET protected-mode | tail -n 1)" = 'yes no' ]

# A replica has started with a third password.
redis-server --dir /tmp --port 6380 --requirepass third >/dev/null 2>&1 &
soon redis-cli -e -p 6380 -a third PING
hash=$(REDIS_PORT=6380 REDIS_PASSWORD=third typed 'password-hash')
for rule in nopass '>third' "$hash nopass" "${hash}0" "!${hash#?}" ''; do fails typed 'accept-password' db-1 <<<"$rule"; done
fails redis-cli -e PING
fails redis-cli -e --no-auth-warning -a third PING
typed 'accept-password' db-1 <<<"$hash"
redis-cli -e --no-auth-warning -a third PING

for port in 7000 7001; do
  redis-server --dir /tmp --port $port --requirepass new --cluster-enabled yes --cluster-config-file $port.conf >/dev/null 2>&1 &
  soon redis-cli -e -p $port -a new PING
done
fails typed 'meet-nodes' 7001 db-0
export REDIS_PORT=7000
fails typed 'meet-nodes' 7001 stranger-0
typed 'meet-nodes' 7001 db-0
has_met() { redis-cli -p 7000 -a new CLUSTER NODES | grep ' 10.0.0.10:7001@17001 master'; }
soon has_met
