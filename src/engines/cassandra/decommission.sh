# Starts `nodetool decommission` in the background, where it can run for hours, and waits until the node leaves the ring or refuses.
exit_if_leaving() { case $output in *'Mode: LEAVING'* | *'Mode: DECOMMISSIONED'*) ok ;; esac }
attempt run_nodetool netstats
exit_if_leaving
log=$(mktemp)
trap 'rm -f "$log"' EXIT
if command -v setsid >/dev/null 2>&1; then wrapper=setsid; fi
(
  code=0
  run_nodetool decommission || code=$?
  echo "exit code $code"
) >"$log" 2>&1 3>&- </dev/null &
wrapper=
deadline=$(($(date +%s) + 30))
while [ "$(date +%s)" -lt "$deadline" ]; do
  sleep 1
  case $(tail -n 1 "$log") in 'exit code 0') ;; 'exit code '*) text=$(cat "$log") && printf %s "${text%exit code *}"; failed ;; esac
  output=$(run_nodetool netstats) || continue
  exit_if_leaving
done
unknown "the node has not started to leave the ring within 30 s"
