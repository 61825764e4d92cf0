# Calls `disconnect`, which ends the sessions of clients and prints their number, until no client
# has connected for $quiet_seconds; at most for $max_seconds. kube-proxy needs a second or more
# to apply a changed Service, and connection pools reconnect at once.
disconnect_repeatedly() {
  quiet_seconds=$1 max_seconds=$2
  deadline=$(($(date +%s) + max_seconds)) quiet_rounds=0
  while [ "$(date +%s)" -le "$deadline" ] && [ "$quiet_rounds" -lt $((quiet_seconds * 4)) ]; do
    sessions=$(disconnect)
    before=$(accepted_connections)
    sleep 0.25
    if [ "$sessions" = 0 ] && [ "$(accepted_connections)" = "$before" ]; then quiet_rounds=$((quiet_rounds + 1)); else quiet_rounds=0; fi
  done
}
# The number of TCP connections that this pod has accepted. A client that disconnects after an error is in no list of sessions.
accepted_connections() { values_of 'Tcp: ' </proc/net/snmp | tail -n 1 | cut -d ' ' -f 6; }
