# shellcheck shell=bash
# Redis and Valkey for oracle.sh.
export REDISCLI_AUTH=$ADMIN_PASSWORD
CLI=$(command -v valkey-cli || command -v redis-cli)

cli() { timeout 20 "$CLI" -e -h "$@"; }
session() { exec "$CLI" -h "$ROUTE"; }
write() { echo "EVAL \"redis.call('SADD', KEYS[1], ARGV[1]) return ARGV[1]\" 1 store-written $1"; }
numbers() { cli "$1" SMEMBERS store-written; }
log_in() { cli "$ROUTE" AUTH "$1" "$USER_PASSWORD"; }
create() { query "$ROUTE" <data; }
has_config() { [ -n "$(cli "$ROUTE" COMMAND INFO config)" ]; }

# With commands on its standard input, the exit code of the client reports no error.
query() {
  cli "$1" PING >/dev/null || return
  cli "$1" 2>&1 | awk '{print} /^(ERR|READONLY|NOPERM|WRONGTYPE) / {failed = 1} END {exit failed}'
}

# The contractor had access to all members, and has lost it only on the master.
configure() { # ROUND MEMBER...
  local round=$1 member
  shift
  for member; do cli "${member#*=}" ACL SETUSER "contractor_$round" on ">$USER_PASSWORD" '~*' +@read; done
  cli "$ROUTE" ACL SETUSER "contractor_$round" off
  cli "$ROUTE" ACL SETUSER "auditor_$round" on ">$USER_PASSWORD" '~store:*' +@read
  if has_config; then cli "$ROUTE" CONFIG SET maxmemory-policy allkeys-lru notify-keyspace-events Ex tcp-keepalive $((200 + round)); fi
}

# The output of DUMP depends on the encoding of a value, which a restart may change.
checksums() {
  cli "$1" EVAL "
    local read = {
      string = function(key) return redis.call('GET', key) end,
      hash = function(key) return redis.call('HGETALL', key) end,
      list = function(key) return redis.call('LRANGE', key, 0, -1) end,
      set = function(key) local members = redis.call('SMEMBERS', key) table.sort(members) return members end,
      zset = function(key) return redis.call('ZRANGE', key, 0, -1, 'WITHSCORES') end,
      stream = function(key) return {redis.call('XRANGE', key, '-', '+'), redis.call('XPENDING', key, 'workers')} end,
    }
    local lines = {}
    for database = 0, 1 do
      redis.call('SELECT', database)
      for _, key in ipairs(redis.call('KEYS', 'store:*')) do
        local value = {read[redis.call('TYPE', key).ok](key), redis.call('PEXPIRETIME', key)}
        table.insert(lines, key .. '\t' .. redis.sha1hex(cjson.encode(value)))
      end
    end
    return lines" 0 | sed '/^$/d'
  cli "$1" FUNCTION LIST WITHCODE | cksum | sed 's/^/functions\t/'
}

describe() {
  # Loading a user from a file adds the flag sanitize-payload, which is the default.
  cli "$ROUTE" ACL LIST | sed -E 's/ sanitize-payload//; s/^user ([^ ]+) /\1\t/' | facts login
  if has_config; then
    cli "$ROUTE" CONFIG GET '*' | paste - - | facts setting
  else
    cli "$ROUTE" INFO | tr -d '\r' | grep -E '^(maxmemory|maxmemory_policy|maxclients|aof_enabled):' | tr : '\t' | facts setting
  fi
}
