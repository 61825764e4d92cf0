# Waits while the Pgpool-II at $proxy_host:$proxy_port has the member $member detached: it would not
# look for the primary there. Other proxies do not know the statement.
proxy_host=$1 proxy_port=$2 member=$3

host=$proxy_host
export PGPORT="$proxy_port"
if ! nodes=$(connect -c 'SHOW pool_nodes' 2>&1); then
  case $nodes in *'"pool_nodes"'*) ok ;; *) again "$proxy_host does not respond: $nodes" ;; esac
fi
case $(printf '%s\n' "$nodes" | while IFS='|' read -r _ name _ status _; do if [ "${name%%.*}" = "$member" ]; then echo "$status"; fi; done) in
  down | unused) again "$proxy_host has not attached $member yet" ;;
esac
ok
