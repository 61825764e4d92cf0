# What to do about a finding that has no command of its own. The format is that of symptoms.yaml; the first row that matches applies.

- codes: [node-not-ready]
  why: "{most} nodes are NotReady, so they probably run without a connection to the API server: mark none out of service"
  options:
    - check the network, the load balancer of the API server, and the certificates of the kubelets => get nodes -o wide
- codes: [node-not-ready]
  why: "{alive} still takes part in replication, so the machine runs: do not mark it out of service"
  options:
    - repair its kubelet, or its connection to the API server => describe node {name}
- codes: [node-not-ready]
  options:
    - bring the node back => describe node {name}
    - if that machine is certainly powered off, move {unpinned} to another node => MIGRATE
    - only if it is certainly powered off, mark it out of service, which replaces {unpinned} and all other pods there => OUT_OF_SERVICE
    - if {pinned} does not return, start {replica} empty on another node => REBUILD
    - if the disk of {pinned} is lost, start {uncopied} without its data => REBUILD
    - only if {host} is off for good, mark it out of service, which starts {replica} empty, and replaces all other pods there => OUT_OF_SERVICE
    - only if {host} is off and its disk is lost, mark it out of service, which starts {uncopied} WITHOUT ITS DATA, and replaces all other pods there => OUT_OF_SERVICE
- codes: [node-pressure]
  options:
    - free the resource, or repair the node => describe node {name}

# Storage

- codes: [pvc-missing]
  options:
    - before the member starts empty, look for a Released PV of this PVC, and bind a new PVC to it => get pv
- codes: [pvc-pending]
  options:
    - find out why its pod is not scheduled => describe pvc {name} -n {ns}
- codes: [pvc-lost, volume-missing]
  options:
    - create each PV again, with its old name and the ID of its disk => get pvc -n {ns}
    - if a disk no longer exists, re-clone its member or restore a backup
- codes: [pvc-terminating]
  options:
    - until then, keep the pod running => describe pvc {name} -n {ns}
- codes: [pvc-differs]
  options:
    - decide whether the PVC or the template is right => describe pvc {name} -n {ns}
- codes: [template-smaller]
  options:
    - give the template the size of the PVCs
- codes: [pvc-orphaned]
  options:
    - keep the data until it is known to exist elsewhere, or to be unneeded
- codes: [resize-pending]
  options:
    - follow the progress in the events of the PVC => describe pvc {name} -n {ns}
- codes: [volume-released, volume-retained, volume-last-copy, volume-failed, volume-terminating, volume-of-another-pvc]
  options:
    - find out what is on the volume before you change or delete it => get pv {name} -o yaml
- codes: [volume-location-shared]
  options:
    - stop the pod that started last, and give both PVs the reclaim policy Retain before you delete a PVC
- codes: [volume-directory-exchanged]
  options:
    - copy this volume to a new directory => MIGRATE
    - another switchover between the two members gives each its directory back
- codes: [volume-unpinned]
  options:
    - keep the pod on the node that has its data, with a nodeSelector in the template
- codes: [volume-not-attached, volume-on-other-node, volume-label-differs]
  options:
    - compare the volume with the node of its pod => describe pvc {name} -n {ns}
- codes: [volume-full]
  variant: node-disk
  options:
    - free space on the node, or move {pod} to another one => MIGRATE
- codes: [volume-full]
  variant: binary-logs
  options:
    - &expand expand the volumes => RESIZE; they cannot shrink again
    - if no backup or outside replica needs the binary logs of {only}, purge them; a server that hangs needs space first => EXEC purge-binary-logs
    - set or lower `binlog_expire_logs_seconds` in the configuration, or the volume fills again; do not delete the files
- codes: [volume-full]
  variant: relay-logs
  options:
    - *expand
    - let the replica apply them, and set `relay_log_space_limit`; do not delete the files
- codes: [volume-full]
  variant: wal
  options:
    - *expand
    - look for a slot or a failing archive that retains WAL => EXEC show-wal-retention
    - otherwise lower `max_wal_size` and `wal_keep_size`; never delete WAL files
- codes: [volume-full]
  variant: append-only
  options:
    - *expand
    - with space for a copy of the data, compact them => EXEC rewrite-aof
    - set `auto-aof-rewrite-percentage`, or the volume fills again
- codes: [volume-full]
  options:
    - *expand
    - free space with the commands of the database; do not delete its files
- codes: [volume-node-gone, volume-node-not-ready, volume-node-cordoned, volume-node-tainted]
  options:
    - add a node that matches the node affinity of the volume, and has its disk => describe pv {name}
    - if the disk is lost, start {replica} empty on another node => REBUILD
    - if the disk is lost, start {uncopied} without its data => REBUILD
- codes: [node-out-of-service]
  options:
    - remove the taint if the machine was restarted => describe node {name}
- codes: [policy-deletes-data]
  options:
    - set persistentVolumeClaimRetentionPolicy to Retain, unless the data can be created again
- codes: [data-without-pvc]
  engines: [postgres]
  options:
    - stop the clients, then dump {only} and restore it on a PVC of 8Gi => RELOAD; later writes and settings are lost; update the manifest
- codes: [data-without-pvc]
  options:
    - save the data, then create the StatefulSet again with a volumeClaimTemplate at the data directory
    - if all pods were replaced already, restore a backup
- codes: [data-replaced, pvc-unused]
  options:
    - look for the old data on the volume; do not delete the PVC
- codes: [volumes-in-one-zone, node-shared, zone-shared]
  options:
    - move members elsewhere (docs/commands/migrate.md), and require anti-affinity in the template

# Pods

- codes: [pod-pending, pod-stuck-terminating, pod-restarting, pod-not-ready, pod-not-owned, rollout-stuck, name-missing]
  options:
    - read the events of the pod => describe pod {name} -n {ns}
- codes: [pod-missing, pod-out-of-range, partition-left, controller-behind]
  options:
    - read the events of the StatefulSet => describe statefulset {set} -n {ns}
- codes: [on-delete-pending, rollout-order]
  options:
    - delete the pods one at a time, each only while it is safe to stop; an operator does that itself
- codes: [template-incompatible]
  options:
    - put the previous image and user back into the template => rollout history statefulset/{set} -n {ns}
- codes: [set-deleting]
  options:
    - "save the data: the deletion cannot be undone => get pvc -n {ns}"
- codes: [service-missing, service-not-headless, service-selects-nothing]
  options:
    - if members or clients use the names of the pods, create the governing Service with clusterIP None
- codes: [pdb-missing]
  options:
    - create a PDB with maxUnavailable 1
- codes: [pdb-blocks]
  options:
    - if all pods are ready and a node must be drained, switch over first or let the PDB allow one disruption => describe pdb {name} -n {ns}
- codes: [pdbs-overlap]
  options:
    - keep one PDB for each pod, and delete the others => get pdb -n {ns}
- codes: [autoscaler-present, autoscaler-conflict]
  options:
    - use either the autoscaler or manual scaling

# Roles and replication

- codes: [independent-servers, data-directory-shared]
  options:
    - if you need only one server, dump each, and scale down to 1
- codes: [separate-cluster]
  options:
    - find out which cluster has the data that clients need; save the writes of the other one, then let its members join with empty data
- codes: [primary-behind]
  why: the replica may have the only copy of these transactions; do not re-clone it
  options:
    - unless the primary was restored on purpose, make it read-only, save its new writes, and continue with the data of the replica
- codes: [two-primaries]
  variant: independent
  options:
    - compare their positions, and keep the member with the data that clients need; save the writes of the others, then re-clone them => stateful status {database} -n {ns} -o wide
    - if they are independent servers on purpose, annotate the StatefulSet with kubectl-stateful.io/engine=generic
- codes: [stale-primary, two-primaries]
  options:
    - compare their positions, and keep the member with the data that clients need; save the writes of the others, then re-clone them => stateful status {database} -n {ns} -o wide
- codes: [network-partition, addresses-changed, network-blocked, sidecar-in-path]
  options:
    - check the network between the members => get networkpolicies -n {ns}
- codes: [no-primary]
  variant: external-source
  options:
    - repair the connection to that server; a member that is promoted while it runs is a second primary
    - only if it is certainly stopped for good, make the member with the newest data the primary => ELECT
- codes: [no-primary]
  engines: [postgres, patroni, citus, mysql, mariadb, redis]
  options:
    - fail over => FAILOVER; the plan shows what is known about the data loss
    - make the member with the newest data the primary => ELECT; this loses nothing
    - start the cluster again from the member with the newest data => RECOVER; data on members that cannot be read is discarded
    - if the previous primary is down, bring it back with its data
- codes: [no-primary]
  options:
    - bring back a majority of the voting members, and check the network between them; do not delete their PVCs
    - if they do not return, start the cluster again from the member with the newest data => RECOVER
- codes: [timeline-diverged]
  engines: [patroni]
  options:
    - "save any data that you need from it, then re-clone it: `patronictl reinit {database} {pod}`"
- codes: [timeline-diverged]
  variant: other-timeline
  options:
    - make it replicate from {primary} => REPAIR
    - if it cannot follow the primary, save any data that you need from it, then rewind or re-clone it => REBUILD
- codes: [timeline-diverged]
  options:
    - find out which member has the right data, then re-clone the others
- codes: [replica-disconnected]
  options:
    - find the error in its log; if it needs changes that the primary has removed, re-clone it => logs {name} -c {logs} -n {ns} --tail 50
    - check its password for the primary, and the network between them
- codes: [lag-high]
  options:
    - check the write load of the primary, and the disk, the network and the long queries of the replica
- codes: [persistence-fails]
  options:
    - find the error in its log => logs {pod} -c {logs} -n {ns} --tail 50
    - do not restart it before it has saved its data
- codes: [primary-read-only]
  options:
    - unless that is intended, reset `default_transaction_read_only` wherever it is set, then reload
- codes: [archiving-fails]
  options:
    - repair the target or the credentials of `archive_command`; do not delete WAL files
- codes: [archive-backlog]
  options:
    - check that `archive_command` is set, and that its target is fast enough; do not delete WAL files
- codes: [archive-gap]
  options:
    - take a base backup, then run `ALTER DATABASE postgres RESET kubectl_stateful.archive_gap` on the primary
- codes: [password-rejected]
  options:
    - put the password of the clients into the Secret; the pod gets it with its next restart
- codes: [memory-exhausted]
  options:
    - delete data, or raise the limit
- codes: [wraparound-near]
  options:
    - vacuum all databases
- codes: [collation-changed]
  options:
    - rebuild the indexes, or return to the previous image
- codes: [connections-exhausted]
  options:
    - find the clients that keep connections open; add a pooler, or raise the limit
- codes: [sessions-blocked]
  options:
    - find the session that holds the lock, and end its transaction
- codes: [errors-repeat]
  options:
    - read the errors in their context => logs {pod} -c {logs} -n {ns} --since 5m
- codes: [errors-repeat]
  options:
    - read the log of the server
- codes: [database-unconfirmed]
  options:
    - give the StatefulSets of each database the same annotation
- codes: [replay-paused]
  engines: [postgres, patroni, citus]
  options:
    - unless this is intended, resume replay => EXEC resume-replay
- codes: [replay-paused, replay-delayed]
  options:
    - unless this is intended, resume replay or remove the delay
- codes: [sync-standby-missing, min-replicas-unmet, semi-sync-off]
  options:
    - bring the replicas back; with a lower limit, a failover can lose acknowledged writes
- codes: [replication-broken, errant-transactions]
  options:
    - apply any transactions that you need from it on the primary, then re-clone it => REBUILD; skipping transactions keeps the data different
- codes: [replica-incomplete]
  options:
    - unless it is still catching up, re-clone it => REBUILD
- codes: [replica-writable]
  options:
    - set `super_read_only` (MariaDB `read_only`) to ON, also in its configuration
- codes: [configuration-differs]
  options:
    - set the same values on all members
- codes: [configuration-pending]
  options:
    - reload or restart the server if the changes are intended, and otherwise revert them
- codes: [server-id-shared]
  options:
    - give each member its own `server_id`
- codes: [slot-inactive]
  options:
    - bring its replica or subscriber back; only if that was removed for good, run `SELECT pg_catalog.pg_drop_replication_slot('NAME')`
- codes: [slot-missing]
  options:
    - create the slot on the primary with `SELECT pg_catalog.pg_create_physical_replication_slot('NAME')`
- codes: [writes-to-replica, former-primary]
  options:
    - move the label or the selector to the primary
- codes: [writes-unrouted]
  options:
    - give the primary the role label that it selects; if an operator or Patroni sets that, read its log => describe service {name} -n {ns}
- codes: [scaled-away]
  options:
    - scale back, with the PVCs of the removed members
- codes: [primary-restarts-empty]
  options:
    - before the master starts, run `REPLICAOF NO ONE` on the replica with the highest offset, point the others and the clients to it, and configure the old master as its replica => stateful status {database} -n {ns} -o wide
- codes: [failover-paused]
  options:
    - run `patronictl resume` when the maintenance is over
- codes: [switchover-scheduled]
  options:
    - wait for it, or cancel it with `patronictl flush`
- codes: [prepared-transactions]
  options:
    - look them up => EXEC show-prepared-transactions
    - ask their application whether to commit or roll back
- codes: [sentinel-quorum]
  options:
    - bring the sentinels back; if some no longer exist, run `SENTINEL RESET` on one sentinel at a time
- codes: [sentinel-stale]
  options:
    - run `SENTINEL RESET` on one sentinel at a time, while all members are up
- codes: [sentinel-disconnected]
  options:
    - compare the sentinel's `auth-pass` and TLS settings with those of the master, then check DNS and NetworkPolicies
- codes: [sentinel-wrong-master]
  options:
    - a failover takes at most a few minutes; if this lasts longer, point the sentinel to the master with `SENTINEL REMOVE` and `MONITOR`

# Members and data

- codes: [member-without-pod]
  engines: [cockroachdb]
  why: node {id} was not decommissioned, so its ranges may lack a replica
  options:
    - if it does not return, run `cockroach node decommission {id}`
- codes: [member-without-pod]
  engines: [etcd]
  why: the cluster still counts {id} for its quorum
  options:
    - if it does not return, run `etcdctl member remove {id}`
- codes: [member-without-pod]
  engines: [cassandra]
  options:
    - scale up to bring it back; if its volume is lost, run `nodetool removenode {id}`, and then a repair
- codes: [member-without-pod]
  options:
    - scale up to bring it back, or remove it with the commands of the database
- codes: [member-not-serving]
  variant: no-majority
  options:
    - check the network between the members, and start those that are down
    - start the cluster again from the member with the newest data => RECOVER; data on members that cannot be read is discarded
- codes: [member-not-serving]
  engines: [mysql]
  texts: [offline, error]
  options:
    - if a group is running, correct the error in its log, then run `START GROUP_REPLICATION` => logs {pod} -c {logs} -n {ns} --tail 50
    - start the cluster again from the member with the newest data => RECOVER; data on members that cannot be read is discarded
- codes: [member-not-serving]
  engines: [mongodb]
  texts: [recovering]
  options:
    - if its log reports that it is too stale, resync it from an empty data directory => logs {pod} -c {logs} -n {ns} --tail 50
- codes: [member-not-serving]
  engines: [rabbitmq]
  texts: [maintenance mode]
  options:
    - run `rabbitmq-upgrade revive` when the maintenance is over
- codes: [probe-failed]
  texts: [forbidden]
  options:
    - ask for both verbs on pods/exec; `create` alone is enough only for kubectl
- codes: [probe-failed]
  texts: [cannot reach the kubelet, the kubelet of its node cannot be reached]
  options:
    - check {node}; a failed node stays Ready for up to a minute => describe node {node}
- codes: [probe-failed]
  texts: [no response within]
  options:
    - find the reason in the log of the database => logs {pod} -c {logs} -n {ns} --tail 50
    - if it is only slow, use a longer `--probe-timeout`
- codes: [pod-without-member, member-down, member-not-serving, probe-failed]
  options:
    - find the reason in the log of the database => logs {pod} -c {logs} -n {ns} --tail 50
- codes: [pod-without-member, member-down, member-not-serving, probe-failed]
  options:
    - find the reason in the logs of the members
- codes: [members-changing, cleanup-running]
  options:
    - add or remove no member meanwhile; its start is not recorded, so stop waiting after 30m without progress in the log
- codes: [alarm-raised]
  engines: [rabbitmq]
  options:
    - let consumers drain the largest queues, or give that node more memory or disk space; the alarm then ends by itself
- codes: [alarm-raised]
  engines: [etcd]
  texts: [nospace]
  options:
    - compact, run `etcdctl defrag` on one member at a time, then `etcdctl alarm disarm`
- codes: [alarm-raised]
  options:
    - replace the members that differ in `etcdctl endpoint hashkv --cluster`
- codes: [schema-disagreement]
  options:
    - if this lasts for minutes, restart the members of the smaller group one at a time
- codes: [shards-unassigned]
  options:
    - "`GET _cluster/allocation/explain` shows the reason"
    - after correcting it, run `POST _cluster/reroute?retry_failed=true`; allocating an empty or stale primary loses data
- codes: [data-unserved, slots-unserved]
  options:
    - bring back the members with the replicas; forcing a leader without them loses data => get pods -n {ns} -o wide
- codes: [under-replicated]
  options:
    - find in the logs of the lagging brokers why they do not fetch; do not restart or delete the brokers that are in sync
- codes: [throttle-left]
  options:
    - delete the throttle of the topics and brokers with `kafka-configs.sh --alter --delete-config`
- codes: [single-copy]
  options:
    - add replicas, unless the data can be created again
- codes: [exclusion-left]
  options:
    - reset the setting when the maintenance is over
- codes: [persistence-off]
  options:
    - unless the data is only a cache, set `appendonly yes` at runtime first, and then in the configuration
- codes: [pooler-paused]
  options:
    - once its reason is over, run RESUME on the admin console of PgBouncer
- codes: [pooler-misrouted]
  options:
    - point it at a Service that selects the primary => get services -n {ns}

# This program

- codes: [writes-down, unfinished-run, run-leftover, member-fenced]
  options:
    - look at the steps of the run => stateful history {set} -n {ns}
- codes: [credentials-missing]
  engines: [redis]
  why: changes are refused until the container has the password in REDIS_PASSWORD or VALKEY_PASSWORD; docs/engines/redis.md has the values for the Valkey chart
- codes: [credentials-missing]
  engines: [mysql, mariadb]
  why: changes are refused until the container has the password of root in MYSQL_ROOT_PASSWORD
- codes: [credentials-missing]
  engines: [postgres]
  why: changes are refused until the container has the password in POSTGRES_PASSWORD
- codes: [credentials-missing]
  options:
    - give the container the password in one of the variables that the page of its engine lists (docs/engines)
- codes: [setting-missing]
  options:
    - add that setting to the pod template, with the value that the server uses
- codes: [failover-forbidden]
  options:
    - ask an administrator for the role kubectl-stateful-operate-volumes of contrib/rbac.yaml
- codes: [changes-refused]
  options:
    - end that obstacle; docs/overrides.md shows whether it has an override
- codes: [not-read]
  options:
    - get the permissions in docs/rbac.md, or a report that has these objects
