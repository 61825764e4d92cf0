# shellcheck shell=bash
appendonly=yes
server() { timeout 60 redis-server --dir /data --appendonly $appendonly; }
rows() { redis-cli -e scard orders; }
stop() { redis-cli shutdown save; }

start
redis-cli sadd orders 1 2 3
stop
wait

for file in /data/appendonlydir/*.incr.aof; do printf '*2\r\ndamage\r\n' >>"$file"; done
cures redis_aof 'bad file format reading the append only file' 3
for file in /data/appendonlydir/*.incr.aof; do head -c 100 /dev/zero >>"$file"; done
cures redis_aof 'bad file format reading the append only file' 3
appendonly=no
truncate -s 50 /data/dump.rdb
cures redis_rdb 'short read or oom loading db' 0
