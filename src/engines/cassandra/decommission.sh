# Starts a decommission, and waits until the node leaves the ring or refuses.
# nodetool would wait for its end, which can take hours. The server continues without it, so it is ended, and takes no memory meanwhile.
exit_if_leaving() {
  attempt run_nodetool netstats
  case $output in *'Mode: LEAVING'* | *'Mode: DECOMMISSIONED'*) ok ;; esac
}
exit_if_leaving
# Under a low CPU limit, nodetool may not have connected in the shorter time.
for seconds in 10 40; do
  code=0
  reply=$(with_timeout "$seconds" run_nodetool decommission 2>&1) || code=$?
  exit_if_leaving
  case $code in
    0 | 124) ;;
    *) printf '%s\n' "$reply" && failed ;;
  esac
done
unknown "the node has not started to leave the ring within 50 s"
