# Defines `fetch`, which prints the response to a GET request, and `find_api`, which finds the URL of this container's REST API
# (`base`) and reads the member's state (`member_state`). Reading needs no credentials.
port=${APIPORT:-${PATRONI_RESTAPI_LISTEN:-}}
port=${port##*:}
port=${port:-8008}
if ! command -v curl >/dev/null 2>&1 && ! command -v python3 >/dev/null 2>&1; then
  failed "neither curl nor python3 found to call the Patroni REST API"
fi
fetch() {
  if command -v curl >/dev/null 2>&1; then
    curl -sk --noproxy '*' --max-time "${probe_seconds:-2}" "$1"
  else
    python3 -c '
import ssl, sys, urllib.request as web
lax = ssl._create_unverified_context()
opener = web.build_opener(web.ProxyHandler({}), web.HTTPSHandler(context=lax))
sys.stdout.write(opener.open(sys.argv[1], timeout=int(sys.argv[2])).read().decode())' "$1" "${probe_seconds:-2}" 2>/dev/null
  fi
}
# Some listen on the pod's address only, some use TLS only. With the wrong scheme, the response is not JSON.
find_api() {
  for host in 127.0.0.1 "${PATRONI_KUBERNETES_POD_IP-}" "${POD_IP-}" $(hostname -i 2>/dev/null); do
    case "$host" in '') continue ;; *:*) host="[$host]" ;; esac
    for scheme in http https; do
      base="$scheme://$host:$port"
      member_state=$(fetch "$base/patroni") || continue
      case "$member_state" in '{'*) return ;; esac
    done
  done
  again "Patroni's REST API does not respond on port $port"
}
find_api
