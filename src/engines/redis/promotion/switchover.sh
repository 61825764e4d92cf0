# Switches the master role to the replica that this master lists as $candidate_host:$candidate_port.
# Writes pause until the replica has caught up, at most $timeout_ms; then the failover is cancelled.
# Reports ready, and waits for a line on stdin first: `await-takeover.sh` must run on the candidate.
# Disconnects clients: they find the new master through the Service.
candidate_host=$1 candidate_port=$2 timeout_ms=$3 candidate_name=$4

case $(replication_info) in
  *role:master*) ;;
  *"master_host:$candidate_host"* | *"master_host:$candidate_name"*) ready && ok ;;
  *) failed "this server is not a master" ;;
esac
ready
read -r _ || failed "no request received: this server is still the master"
exec </dev/null
expect_ok FAILOVER TO "$candidate_host" "$candidate_port" TIMEOUT "$timeout_ms"
# Writes pause until the candidate has acknowledged the last one, which a replica does once a second unless it is asked. The request has no
# reply, and if it fails, the pause is only longer.
for _ in 1 2 3 4 5; do
  printf 'REPLCONF GETACK *\r\n' | cli -h "$candidate_host" -p "$candidate_port" --pipe --pipe-timeout 1 || break
  sleep 0.02
done </dev/null >/dev/null 2>&1 3>&- &
acknowledger=$!
is_saved=
# Waits at most $max_seconds for the end of the failover, with pauses of $pause_seconds.
wait_for_end() {
  max_seconds=$1 pause_seconds=$2
  deadline=$(($(date +%s) + max_seconds))
  while [ "$(date +%s)" -lt "$deadline" ]; do
    info=$(replication_info)
    case $is_saved$info in
      *master_failover_state:no-failover*) return ;;
      yes*) ;;
      # The candidate may take over at any time from now on, so this server must not restart as a master.
      *master_failover_state:failover-in-progress*) save_role; is_saved=yes ;;
    esac
    sleep "$pause_seconds"
  done
  return 1
}
# The new role must survive a restart even if the run ends here. The new master is saved by its DNS name.
follow_candidate() {
  case $info in
    *role:slave*)
      # First, because the next commands may fail. A failure is reported below.
      (save_role) 3>/dev/null || true
      cli CLIENT KILL TYPE normal SKIPME yes >/dev/null
      expect_ok REPLICAOF "$candidate_name" "$candidate_port" ;;
  esac
  save_role
}
if ! wait_for_end 50 0.05; then
  # A candidate that hangs takes over when it continues, also after this command has ended.
  { wait_for_end 86400 1 && follow_candidate; } </dev/null >/dev/null 2>&1 3>&- &
  unknown "the failover is still in progress"
fi
follow_candidate
# Redis as process 1 would not reap it.
wait "$acknowledger" || true
case $info in *role:slave*) ok ;; esac
failed "$candidate_host:$candidate_port did not take over within $timeout_ms ms; this server is still the master"
