# Switches the master role to the replica that this master lists as $2:$3. Writes pause until the replica has caught up, at most
# $4 ms; then the failover is cancelled. Disconnects clients: they find the new master through the Service.
case $(replication) in
  *role:master*) ;;
  *"master_host:$2"*) ok ;;
  *) failed "this server is not a master" ;;
esac
order FAILOVER TO "$2" "$3" TIMEOUT "$4"
until=$(($(date +%s) + 50))
while [ "$(date +%s)" -lt "$until" ]; do
  info=$(replication)
  case $info in *master_failover_state:no-failover*) break ;; esac
  sleep 0.05
done
case $info in
  *role:slave*) ;;
  *master_failover_state:no-failover*) failed "$2:$3 did not take over within $4 ms; this server is still the master" ;;
  *) unknown "the failover is still in progress" ;;
esac
ask CLIENT KILL TYPE normal SKIPME yes
keep
ok
