# Defines `post`, which sends a request once, and prints the response and, on the last line, its status:
# 000 for no response. The credentials reach the client by stdin or by its environment.
name=$(env_or_file PATRONI_RESTAPI_USERNAME)
password=$(env_or_file PATRONI_RESTAPI_PASSWORD)
post() {
  request_path=$1 request_body=$2
  if command -v curl >/dev/null 2>&1; then
    if [ -n "$name" ]; then printf 'user = "%s"\n' "$(escaped "$name:$password")"; fi |
      curl -sk --noproxy '*' --config - --connect-timeout 2 --max-time 45 -H 'Content-Type: application/json' \
        --data "$request_body" -w '\n%{http_code}\n' "$base$request_path" || true
  else
    NAME=$name PASSWORD=$password python3 -c '
import base64, os, ssl, sys, urllib.error, urllib.request as web
lax = ssl._create_unverified_context()
opener = web.build_opener(web.ProxyHandler({}), web.HTTPSHandler(context=lax))
request = web.Request(sys.argv[1], sys.argv[2].encode(), {"Content-Type": "application/json"}, method="POST")
credentials = os.environ["NAME"] + ":" + os.environ["PASSWORD"]
if os.environ["NAME"]:
    request.add_header("Authorization", "Basic " + base64.b64encode(credentials.encode()).decode())
try:
    answer = opener.open(request, timeout=45)
except urllib.error.HTTPError as refused:
    answer = refused
except OSError:
    print("\n000")
    sys.exit()
print(answer.read().decode(errors="replace"), answer.status, sep="\n")' "$base$request_path" "$request_body"
  fi
}
# Prints the text of a response in one line.
response_text() {
  text=${1%[0-9][0-9][0-9]}
  # An error of the web server is a page of HTML.
  while case $text in *'<'*'>'*) true ;; *) false ;; esac do
    after=${text#*<}
    text=${text%%<*}${after#*>}
  done
  printf %s "$text" | tr -s ' \n' ' '
}
# Ends the script if the status $1 means that no requests are accepted from here.
check_authorized() {
  case $1 in
    401) failed "Patroni rejected the credentials of this container (PATRONI_RESTAPI_USERNAME, PATRONI_RESTAPI_PASSWORD)" ;;
    403) failed "Patroni rejects API requests from inside this container (restapi.allowlist, restapi.verify_client)" ;;
  esac
}
