# Waits while the Pgpool-II at $1:$2 has the member $3 detached: it would not look for the primary there. Other proxies do not know the statement.
host="-h $1"
export PGPORT="$2"
if ! nodes=$(connect -c 'SHOW pool_nodes' 2>&1); then
  case $nodes in *'"pool_nodes"'*) ok ;; *) again "$1 does not respond: $nodes" ;; esac
fi
case $(printf '%s\n' "$nodes" | while IFS='|' read -r _ name _ status _; do if [ "${name%%.*}" = "$3" ]; then echo "$status"; fi; done) in
  down | unused) again "$1 has not attached $3 yet" ;;
esac
ok
