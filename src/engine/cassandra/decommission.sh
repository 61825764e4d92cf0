# Starts `nodetool decommission` in the background, where it can run for hours, and waits until the node leaves the ring or refuses.
leaves() { case $said in *'Mode: LEAVING'* | *'Mode: DECOMMISSIONED'*) ok ;; esac }
attempt ask netstats
leaves
log=$(mktemp)
trap 'rm -f "$log"' EXIT
if command -v setsid >/dev/null 2>&1; then first=setsid; fi
(
  code=0
  ask decommission || code=$?
  echo "exit code $code"
) >"$log" 2>&1 3>&- </dev/null &
first=
until=$(($(date +%s) + 30))
while [ "$(date +%s)" -lt "$until" ]; do
  sleep 1
  case $(tail -n 1 "$log") in 'exit code 0') ;; 'exit code '*) grep -v '^exit code ' "$log" || true; failed ;; esac
  said=$(ask netstats) || continue
  leaves
done
unknown "the node has not started to leave the ring within 30 s"
