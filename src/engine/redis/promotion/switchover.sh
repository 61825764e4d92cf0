# Switches the master role to the replica that this master lists as $2:$3. Writes pause until the replica has caught up, at most
# $4 ms; then the failover is cancelled. Disconnects clients: they find the new master through the Service.
case $(replication_info) in
  *role:master*) ;;
  *"master_host:$2"* | *"master_host:$5"*) ok ;;
  *) failed "this server is not a master" ;;
esac
expect_ok FAILOVER TO "$2" "$3" TIMEOUT "$4"
deadline=$(($(date +%s) + 50))
while [ "$(date +%s)" -lt "$deadline" ]; do
  info=$(replication_info)
  case $info in *master_failover_state:no-failover*) break ;; esac
  sleep 0.05
done
case $info in
  *role:slave*) ;;
  *master_failover_state:no-failover*) failed "$2:$3 did not take over within $4 ms; this server is still the master" ;;
  *) unknown "the failover is still in progress" ;;
esac
cli CLIENT KILL TYPE normal SKIPME yes >/dev/null
# Both roles must survive a restart even if the run ends here. The new master is saved first, and by its DNS name $5.
rewrite_config -h "$2" -p "$3"
expect_ok REPLICAOF "$5" "$3"
rewrite_config
ok
