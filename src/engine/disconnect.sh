# Calls `disconnect`, which ends the sessions of clients and prints their number, until it has found none for a second; at most for 5 s.
# kube-proxy needs about a second to apply a changed Service, and connection pools reconnect at once.
disconnect_repeatedly() {
  rounds=20 quiet_rounds=0
  while [ "$rounds" -gt 0 ] && [ "$quiet_rounds" -lt 4 ]; do
    sleep 0.25
    sessions=$(disconnect)
    if [ "$sessions" = 0 ]; then quiet_rounds=$((quiet_rounds + 1)); else quiet_rounds=0; fi
    rounds=$((rounds - 1))
  done
}
