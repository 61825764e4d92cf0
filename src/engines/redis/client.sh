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
# Makes `cli` log in as the user $1, or as the default one, with the password $2.
log_in_as() {
  login=$1
  unset REDISCLI_AUTH VALKEYCLI_AUTH
  if [ -n "$2" ]; then export REDISCLI_AUTH="$2" VALKEYCLI_AUTH="$2"; fi
}
case $server_kind:${first_login-} in
  server:rejected) log_in_as '' '' ;;
  *) log_in_as '' "$password" ;;
esac
# Do not leave clients behind if the server hangs. A probe has a timeout as a whole.
run_client='with_timeout 20' host='' socket='' directives=''
if [ -n "${probe_seconds-}" ]; then run_client=; fi
use_tls() {
  encrypted=yes
  tls_authority=$(env_or_file REDIS_TLS_CA_FILE VALKEY_TLS_CA_FILE REDIS_SENTINEL_TLS_CA_FILE)
  tls_certificate=$(env_or_file REDIS_TLS_CERT_FILE VALKEY_TLS_CERT_FILE REDIS_SENTINEL_TLS_CERT_FILE)
  tls_key=$(env_or_file REDIS_TLS_KEY_FILE VALKEY_TLS_KEY_FILE REDIS_SENTINEL_TLS_KEY_FILE)
  tls_authority=${tls_authority:-$(configured tls-ca-cert-file || true)}
  tls_certificate=${tls_certificate:-$(configured tls-client-cert-file || configured tls-cert-file || true)}
  tls_key=${tls_key:-$(configured tls-client-key-file || configured tls-key-file || true)}
}
if [ "$encrypted" = yes ]; then use_tls; fi
# A command for another server must begin with -h.
cli() {
  if [ -n "$socket" ] && [ "${1-}" != -h ]; then
    set -- -s "$socket" "$@"
  else
    set -- ${host:+-h "$host"} -p "$port" "$@"
    if [ "$encrypted" = yes ]; then
      set -- --tls ${tls_authority:+--cacert "$tls_authority"} ${tls_certificate:+--cert "$tls_certificate"} ${tls_key:+--key "$tls_key"} "$@"
    fi
  fi
  $run_client "$client" ${login:+--user "$login"} "$@"
}
# Prints the output, or fails if it is empty or an authentication error: the client exits with 0 in both cases.
print_reply() {
  case $1 in
    '') exit 1 ;;
    *NOAUTH*) if [ -z "$password" ]; then no_credentials 'NOAUTH: the container has no REDIS_PASSWORD'; fi; login_rejected 'WRONGPASS: authentication failed' ;;
  esac
  printf '%s\n' "$1"
}
