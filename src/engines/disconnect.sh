# Calls `disconnect`, which ends the sessions of clients and prints their number, until no client
# has connected for $quiet_seconds; at most for $max_seconds. kube-proxy needs a second or more
# to apply a changed Service, and connection pools reconnect at once.
# $3 may name a function that prints how many connections have ended without a login, like those of a tcpSocket probe.
disconnect_repeatedly() {
  quiet_seconds=$1 max_seconds=$2 count_unused=${3:-true}
  deadline=$(($(date +%s) + max_seconds)) quiet_rounds=0
  while [ "$(date +%s)" -le "$deadline" ] && [ "$quiet_rounds" -lt $((quiet_seconds * 4)) ]; do
    sessions=$(disconnect)
    unused_before=$("$count_unused")
    before=$(foreign_connections)
    sleep 0.25
    arrived=$(($(foreign_connections) - before))
    unused=$("$count_unused")
    if [ "$sessions" = 0 ] && [ "$arrived" -le $((${unused:-0} - ${unused_before:-0})) ]; then quiet_rounds=$((quiet_rounds + 1)); else quiet_rounds=0; fi
  done
}
# The number of TCP connections that this pod has accepted, less those that it has opened itself, as an exec probe or an exporter does.
# A client that disconnects after an error is in no list of sessions.
foreign_connections() {
  counters=$(values_of 'Tcp: ' </proc/net/snmp | tail -n 1 | cut -d ' ' -f 5,6)
  opened=${counters% *} accepted=${counters#* }
  echo $((${accepted:-0} - ${opened:-0}))
}
