# Precedes `client.sh`, which takes an argument and overwrites these variables.
pod_password=$(env_or_file REDISCLI_AUTH VALKEYCLI_AUTH REDIS_PASSWORD VALKEY_PASSWORD AUTH)
set -- server "$@"
