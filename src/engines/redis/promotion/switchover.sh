# Switches the master role to the replica that this master lists as $2:$3. Writes pause until the replica has caught up, at most
# $4 ms; then the failover is cancelled. Disconnects clients: they find the new master through the Service.
case $(replication_info) in
  *role:master*) ;;
  *"master_host:$2"* | *"master_host:$5"*) ok ;;
  *) failed "this server is not a master" ;;
esac
expect_ok FAILOVER TO "$2" "$3" TIMEOUT "$4"
# Writes pause until the candidate has acknowledged the last one, which a replica does once a second unless it is asked. The request has no
# reply, and if it fails, the pause is only longer.
for _ in 1 2 3 4 5; do
  printf 'REPLCONF GETACK *\r\n' | cli -h "$2" -p "$3" --pipe --pipe-timeout 1 || break
  sleep 0.02
done </dev/null >/dev/null 2>&1 3>&- &
candidate_host=$2 candidate_port=$3 name=$5 is_saved=
# Waits at most $1 s for the end of the failover, with pauses of $2 s.
wait_for_end() {
  deadline=$(($(date +%s) + $1))
  while [ "$(date +%s)" -lt "$deadline" ]; do
    info=$(replication_info)
    case $is_saved$info in
      *master_failover_state:no-failover*) return ;;
      yes*) ;;
      # The candidate may take over at any time from now on, so this server must not restart as a master.
      *master_failover_state:failover-in-progress*) rewrite_config; is_saved=yes ;;
    esac
    sleep "$2"
  done
  return 1
}
# Both roles must survive a restart even if the run ends here. The new master is saved by its DNS name.
save_roles() {
  case $info in
    *role:slave*)
      # First, because the candidate may hang. A failure is reported below.
      (rewrite_config) 3>/dev/null || true
      cli CLIENT KILL TYPE normal SKIPME yes >/dev/null
      # clean-config.sh removes the credentials.
      send_rewrite -h "$candidate_host" -p "$candidate_port"
      expect_ok REPLICAOF "$name" "$candidate_port" ;;
  esac
  rewrite_config
}
if ! wait_for_end 50 0.05; then
  # A candidate that hangs takes over when it continues, also after this command has ended.
  { wait_for_end 86400 1 && save_roles; } </dev/null >/dev/null 2>&1 3>&- &
  unknown "the failover is still in progress"
fi
save_roles
case $info in *role:slave*) ok ;; esac
failed "$2:$3 did not take over within $4 ms; this server is still the master"
