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
typed 'maxmemory'
cli SET order 1

cli BLPOP nothing 0 >/dev/null 2>&1 &
soon shows blocked_clients:1
typed 'KILL'
soon shows blocked_clients:0

mkdir /data/dump.rdb
cli BGSAVE
soon fails cli SET order 2
rmdir /data/dump.rdb
typed 'BGSAVE'
soon cli SET order 2

mkdir /data/appendonlydir/appendonly.aof.2.base.rdb
cli BGREWRITEAOF
soon shows aof_last_bgrewrite_status:err
rmdir /data/appendonlydir/appendonly.aof.2.base.rdb
typed 'redis-cli BGREWRITEAOF'
soon shows aof_last_bgrewrite_status:ok
typed '--raw BGREWRITEAOF'
soon test -e /data/appendonlydir/appendonly.aof.3.base.rdb
