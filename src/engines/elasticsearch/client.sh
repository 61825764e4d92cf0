# Defines `get`, which sends a request, and finds the URL of the local node (`base`).
# Credentials are read inside the container and reach the client through stdin or the environment only.
port=${ELASTICSEARCH_HTTP_PORT_NUMBER:-${OPENSEARCH_HTTP_PORT_NUMBER:-$(printenv http.port 2>/dev/null || true)}}
port=${port:-9200}
if ! command -v curl >/dev/null 2>&1 && ! command -v python3 >/dev/null 2>&1; then
  failed "neither curl nor python3 found in the container"
fi
user=$(env_or_file ELASTIC_USERNAME ELASTICSEARCH_USERNAME)
user=${user:-elastic}
password=$(env_or_file ELASTIC_PASSWORD ELASTICSEARCH_PASSWORD)
if [ -z "$password" ]; then
  user=$(env_or_file OPENSEARCH_USERNAME)
  user=${user:-admin}
  password=$(env_or_file OPENSEARCH_PASSWORD OPENSEARCH_INITIAL_ADMIN_PASSWORD)
fi
# ECK mounts the password of a read-only user for its readiness probe.
if [ -z "$password" ] && [ -r "${PROBE_PASSWORD_PATH-}" ]; then
  user=${PROBE_USERNAME:-elastic-internal-probe}
  password=$(cat "$PROBE_PASSWORD_PATH")
fi
# The timeout of a request that only reads.
read_seconds=${probe_seconds:-2}
# Requests URL $url. With a method $request_method and a body $request_body, sends those, and also
# prints the status on the last line: 000 for no response.
get() {
  url=$1 request_method=${2-} request_body=${3-}
  if command -v curl >/dev/null 2>&1; then
    if [ $# -gt 1 ]; then
      set -- -X "$request_method" -H 'Content-Type: application/json' -d "$request_body" --max-time 40 -w '\n%{http_code}\n' "$url"
    else
      set -- --max-time "$read_seconds" "$url"
    fi
    set -- -sk -g --noproxy '*' "$@"
    if [ -z "$password" ]; then curl "$@"; return; fi
    printf 'user = "%s"' "$(escaped "$user:$password")" | curl -K - "$@"
  else
    CLIENT_USER=$user CLIENT_PASSWORD=$password CLIENT_SECONDS=$read_seconds python3 -c '
import base64, os, ssl, sys, urllib.error, urllib.request as web
lax = ssl._create_unverified_context()
request = web.Request(sys.argv[1])
wait = int(os.environ["CLIENT_SECONDS"])
if len(sys.argv) > 2:
    request = web.Request(sys.argv[1], sys.argv[3].encode(), {"Content-Type": "application/json"}, method=sys.argv[2])
    wait = 40
user, password = os.environ["CLIENT_USER"], os.environ["CLIENT_PASSWORD"]
if password:
    request.add_header("Authorization", "Basic " + base64.b64encode((user + ":" + password).encode()).decode())
opener = web.build_opener(web.ProxyHandler({}), web.HTTPSHandler(context=lax))
try:
    answer = opener.open(request, timeout=wait)
except urllib.error.HTTPError as error:
    answer = error
except OSError:
    print("\n000")
    sys.exit()
sys.stdout.write(answer.read().decode())
if len(sys.argv) > 2:
    print("\n" + str(answer.status))' "$@" 2>/dev/null
  fi
}
# Some servers listen on the pod's address only, some with TLS only. The wrong scheme returns no JSON.
find_base_url() {
  for host in 127.0.0.1 "${POD_IP-}" $(hostname -i 2>/dev/null); do
    case "$host" in '') continue ;; *:*) host="[$host]" ;; esac
    for scheme in http https; do
      base="$scheme://$host:$port"
      root=$(get "$base/" | tr -d '\r\n')
      # OpenSearch rejects a login with plain text.
      case "$root" in
        *'missing authentication credentials'*) no_credentials "HTTP 401: the container has no password" ;;
        Unauthorized)
          if [ -z "$password" ]; then no_credentials "HTTP 401: the container has no password"; fi
          failed "HTTP 401: the password of $user was rejected" ;;
        '{'*) return ;;
        *'not initialized'*) again "HTTP 503: its security plugin is not initialized" ;;
      esac
    done
  done
  again "no valid response on port $port"
}
find_base_url
