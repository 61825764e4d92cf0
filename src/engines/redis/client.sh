# Defines `cli`, which sends commands to the server of this container, or to its sentinel if
# $server_kind is sentinel. Secrets are expanded inside the container and passed to the client in
# its environment only.
server_kind=$1
shift

client=
for program in redis-cli valkey-cli /opt/bitnami/redis/bin/redis-cli /opt/bitnami/valkey/bin/valkey-cli; do
  if command -v "$program" >/dev/null 2>&1; then client=$program; break; fi
done
if [ -z "$client" ]; then no_client "no redis-cli or valkey-cli found"; fi
# Prints the first number. With a Service named redis, REDIS_PORT is not a number in its pods: tcp://10.0.0.1:6379.
first_number() {
  for value in "$@"; do
    case $value in '' | *[!0-9]*) ;; *) printf %s "$value"; return ;; esac
  done
}
encrypted=$(env_or_file REDIS_TLS_ENABLED VALKEY_TLS_ENABLED)
case $server_kind in
  sentinel)
    port=$(first_number "${REDIS_SENTINEL_PORT_NUMBER-}" "${VALKEY_SENTINEL_PORT_NUMBER-}" "${REDIS_SENTINEL_PORT-}" \
      "${VALKEY_SENTINEL_PORT-}" 26379)
    encrypted=$(env_or_file REDIS_SENTINEL_TLS_ENABLED VALKEY_SENTINEL_TLS_ENABLED)
    password=$(env_or_file REDIS_SENTINEL_PASSWORD VALKEY_SENTINEL_PASSWORD SENTINELAUTH) ;;
  *)
    port=$(first_number "${REDIS_PORT_NUMBER-}" "${VALKEY_PORT_NUMBER-}" "${REDIS_PORT-}" "${VALKEY_PORT-}" 6379)
    if [ "$encrypted" = yes ]; then
      port=$(first_number "${REDIS_TLS_PORT_NUMBER-}" "${VALKEY_TLS_PORT_NUMBER-}" "${REDIS_TLS_PORT-}" "${VALKEY_TLS_PORT-}" "$port")
    fi
    password= ;;
esac
if [ -z "$password" ]; then password=$(env_or_file REDISCLI_AUTH VALKEYCLI_AUTH REDIS_PASSWORD VALKEY_PASSWORD); fi
# The redis-ha chart. Its sentinels have no password unless SENTINELAUTH is set.
if [ -z "$password" ] && [ "$server_kind" != sentinel ]; then password=$(env_or_file AUTH); fi
unset REDISCLI_AUTH VALKEYCLI_AUTH
if [ -n "$password" ]; then export REDISCLI_AUTH="$password" VALKEYCLI_AUTH="$password"; fi
# Do not leave clients behind if the server hangs.
with_timeout='' host=''
if command -v timeout >/dev/null 2>&1; then with_timeout='timeout 20'; fi
if [ "$encrypted" = yes ]; then
  authority=$(env_or_file REDIS_TLS_CA_FILE VALKEY_TLS_CA_FILE REDIS_SENTINEL_TLS_CA_FILE)
  certificate=$(env_or_file REDIS_TLS_CERT_FILE VALKEY_TLS_CERT_FILE REDIS_SENTINEL_TLS_CERT_FILE)
  key=$(env_or_file REDIS_TLS_KEY_FILE VALKEY_TLS_KEY_FILE REDIS_SENTINEL_TLS_KEY_FILE)
  cli() { $with_timeout "$client" ${host:+-h "$host"} --tls --cacert "$authority" --cert "$certificate" --key "$key" -p "$port" "$@"; }
else
  cli() { $with_timeout "$client" ${host:+-h "$host"} -p "$port" "$@"; }
fi
# Prints the last value of the directive $1 in the server's configuration. The server overwrites its command line with the path.
configured() {
  found=
  for file in /*/redis.conf /*/valkey.conf /*/*/redis.conf /*/*/valkey.conf /usr/local/etc/*/redis.conf /usr/local/etc/*/valkey.conf; do
    if [ ! -r "$file" ]; then continue; fi
    while read -r name value || [ -n "$name" ]; do
      if [ "$name" = "$1" ]; then found=$value; fi
    done <"$file"
  done
  case $found in \"*\" | \'*\') found=${found#?} && found=${found%?} ;; esac
  printf '%s\n' "$found"
}
if [ -z "$password" ] && [ "$server_kind" != sentinel ]; then
  password=$(configured requirepass)
  # The chart of the Valkey project has only hashes for its users, but its replicas log in to their master as the same user.
  case $password$(configured masteruser) in '' | default) password=${password:-$(configured masterauth)} ;; esac
  if [ -n "$password" ]; then
    case $(cli PING 2>&1 </dev/null) in
      *NOAUTH*) export REDISCLI_AUTH="$password" VALKEYCLI_AUTH="$password" ;;
      *) password= ;;
    esac
  fi
fi
# Prints the output, or fails if it is empty or an authentication error: the client exits with 0 in both cases.
print_reply() {
  case $1 in
    '') exit 1 ;;
    *NOAUTH*) if [ -z "$password" ]; then no_credentials 'NOAUTH: the container has no REDIS_PASSWORD'; fi; exit 1 ;;
  esac
  printf '%s\n' "$1"
}
