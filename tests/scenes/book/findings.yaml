# Snapshots for the examples of docs/findings.md whose codes no file of tests/cases has. Each is a case with changes:
#
#   case     its name; by default healthy-postgres
#   objects  a merge patch for each KIND/NAME; null deletes the object, and a missing one is created
#   answers  replacements in the output of all probes
#   probes   further answers

node-pressure:
  objects:
    Node/node-2: {status: {conditions: [{type: Ready, status: "True"}, {type: DiskPressure, status: "True"}]}}
pvc-missing:
  objects: {PersistentVolumeClaim/data-db-2: null}
pvc-differs:
  objects: {PersistentVolumeClaim/data-db-2: {spec: {volumeMode: Block}}}
template-incompatible:
  objects:
    StatefulSet/db:
      spec:
        updateStrategy: {type: OnDelete}
        template: {spec: {containers: [{name: postgres, image: "postgres:18"}]}}
      status: {updateRevision: db-7f9c6b5d4, updatedReplicas: 0}
template-smaller:
  objects:
    PersistentVolumeClaim/data-db-2: {spec: {resources: {requests: {storage: 200Gi}}}, status: {capacity: {storage: 200Gi}}}
data-replaced:
  objects: {PersistentVolumeClaim/data-db-0: {metadata: {creationTimestamp: "2026-09-01T00:00:00Z"}}}
volume-missing:
  objects: {PersistentVolume/pv-0: null}
volume-released:
  objects:
    PersistentVolume/pv-old:
      spec: {capacity: {storage: 20Gi}, claimRef: {namespace: shop, name: data-db-1, uid: earlier}}
      status: {phase: Released}
volume-last-copy:
  objects:
    PersistentVolume/pv-old:
      metadata: {labels: {kubectl-stateful.io/retained-for: shop.db-2}}
      spec: {capacity: {storage: 20Gi}, claimRef: {namespace: shop, name: data-db-2, uid: earlier}}
      status: {phase: Released, lastPhaseTransitionTime: "2020-01-01T00:00:00Z"}
volume-retained:
  objects:
    PersistentVolume/pv-old:
      metadata: {labels: {kubectl-stateful.io/retained-for: shop.db-2}}
      spec: {capacity: {storage: 20Gi}, claimRef: {namespace: shop, name: data-db-2, uid: earlier}}
      status: {phase: Released}
volume-failed:
  objects: {PersistentVolume/pv-0: {status: {phase: Failed, message: could not be recycled}}}
volume-terminating:
  objects: {PersistentVolume/pv-0: {metadata: {deletionTimestamp: "2026-01-01T00:00:00Z", finalizers: [kubernetes.io/pv-protection]}}}
volume-of-another-pvc:
  objects: {PersistentVolume/pv-2: {spec: {claimRef: {name: data-db-3}}}}
volume-location-shared:
  objects:
    PersistentVolume/pv-0: &one-directory {spec: {local: null, nodeAffinity: null, nfs: {server: nas, path: /shop/data-db-2}}}
    PersistentVolume/pv-2: *one-directory
volume-directory-exchanged:
  objects:
    PersistentVolumeClaim/data-db-0: {metadata: {annotations: {kubectl-stateful.io/data-since: "2026-12-27T10:17:09Z"}}}
    PersistentVolume/pv-0: {spec: {local: {path: /shop/data-db-2}}}
volume-unpinned:
  objects: {PersistentVolume/pv-2: {spec: {local: null, nodeAffinity: null, hostPath: {path: /srv/db}}}}
volume-node-cordoned:
  objects: {Node/node-2: {spec: {unschedulable: true}}}
node-out-of-service:
  objects: {Node/node-3: {spec: {taints: [{key: node.kubernetes.io/out-of-service, effect: NoExecute}]}}}
data-without-pvc:
  objects:
    StatefulSet/db: {spec: {volumeClaimTemplates: null, template: {spec: {volumes: [{name: data, hostPath: {path: /data}}]}}}}
    Pod/db-0: &no-pvc {spec: {volumes: null}}
    Pod/db-1: *no-pvc
    Pod/db-2: *no-pvc
volumes-in-one-zone:
  objects:
    PersistentVolume/pv-0: &zone-a
      spec:
        nodeAffinity:
          required: {nodeSelectorTerms: [{matchExpressions: [{key: topology.kubernetes.io/zone, operator: In, values: [a]}]}]}
    PersistentVolume/pv-1: *zone-a
    PersistentVolume/pv-2: *zone-a
set-deleting:
  objects: {StatefulSet/db: {metadata: {deletionTimestamp: "2026-12-27T10:18:00Z", finalizers: [example.com/backup]}}}
controller-behind:
  objects: {StatefulSet/db: {metadata: {generation: 4}}}
service-selects-nothing:
  objects: {Service/db: {spec: {selector: {app: other}}}}
name-missing:
  objects: {EndpointSlice/db-lq2wv: null}
pod-out-of-range:
  objects:
    StatefulSet/db: {spec: {replicas: 2}}
    Pod/db-1: null
node-shared:
  objects: {Pod/db-2: {spec: {nodeName: node-1}}}
zone-shared:
  objects:
    Node/node-1: {metadata: {labels: {topology.kubernetes.io/zone: b}}}
    Node/node-4: {metadata: {labels: {topology.kubernetes.io/zone: a}}, status: {conditions: [{type: Ready, status: "True"}]}}
replica-incomplete:
  case: mysql-replica-has-wrong-replication-password
  answers: {"gtid_executed\t1542aa7d-e5b4-11f1-a545-30ba163deffa:1-7\ngtid_mode\tON\ngtid_purged\t\nlog_bin\tON\nlog_replica_updates\tON\nlog_slave_updates\tON\nread_only\tOFF":
    "gtid_executed\t1542aa7d-e5b4-11f1-a545-30ba163deffa:1-7,9c0e1b52-e5b4-11f1-8337-9655e88af944:1-57\ngtid_mode\tON\nlog_bin\tON\nread_only\tOFF"}
setting-missing:
  objects:
    SnapshotInfo/info:
      probes:
      - {namespace: shop, pod: db-0, podUid: d9ac3947-fbbb-4783-bf79-9de5866135a9, id: postgres,
        obstacle: {noSetting: {container: postgres, setting: POSTGRES_USER}}, answer: {failed: POSTGRES_USER must be set in container postgres}}
credentials-missing:
  objects:
    SnapshotInfo/info:
      probes:
      - {namespace: shop, pod: db-0, podUid: d9ac3947-fbbb-4783-bf79-9de5866135a9, id: postgres, obstacle: &obstacle {noCredentials: postgres}, answer: &no-login {failed: no credentials in container postgres}}
      - {namespace: shop, pod: db-1, podUid: 54208318-8b3d-430e-8bef-b6ffb5f1e798, id: postgres, obstacle: *obstacle, answer: *no-login}
      - {namespace: shop, pod: db-2, podUid: 8410ec9f-de7f-4d1b-8c18-c529f79d1ef0, id: postgres, obstacle: *obstacle, answer: *no-login}

lag-high:
  answers: {'"current_lsn": "0/7E639D0"': '"current_lsn": "0/A6639D0"'}
configuration-differs: &configuration
  probes:
  - {namespace: shop, pod: db-0, podUid: d9ac3947-fbbb-4783-bf79-9de5866135a9, id: configuration,
    answer: {ended: {exitCode: 0, stderr: "", stdout: "setting\twork_mem\tvolume\tnow\tpending\t1\n"}}}
  - {namespace: shop, pod: db-1, podUid: 54208318-8b3d-430e-8bef-b6ffb5f1e798, id: configuration,
    answer: {ended: {exitCode: 0, stderr: "", stdout: ""}}}
configuration-pending: *configuration
primary-read-only:
  answers: {'read_only": "off"': 'read_only": "on"'}
connections-exhausted:
  answers: {'"in_recovery": false': '"in_recovery": false, "connections": 97, "connection_limit": 97'}
replay-paused:
  answers: {'"replay_paused": false': '"replay_paused": true'}
prepared-transactions:
  answers: {'"count": 0, "oldest_ms": null': '"count": 2, "oldest_ms": 11520000'}
archive-backlog:
  answers:
    '"archive_mode": ""': '"archive_mode": "on"'
    '"in_recovery": false': '"in_recovery": false, "archive": {"has_command": true, "discards": false, "waiting": {"2": 40}}'
archive-gap:
  answers: {'"in_recovery": false': '"in_recovery": false, "has_archive_gap": true'}
sync-standby-missing:
  answers:
    '"synchronous_standby_names": ""': '"synchronous_standby_names": "ANY 2 (db_1, db_2)"'
    '"synchronous_commit": ""': '"synchronous_commit": "on"'
    '"sync_state": "", "client_addr": "", "client_port": 58148': '"sync_state": "quorum"'
slot-missing:
  answers:
    '"slot_name": "db_1", "slot_type"': '"slot_name": "other", "slot_type"'
    '"primary_slot_name": ""': '"primary_slot_name": "db_1"'
    '"wal_receiver": {"pid": 14, "status": "streaming", "slot_name": "db_1"': '"wal_receiver": null, "unused": {"pid": 14'
switchover-scheduled:
  case: zalando-healthy
  answers:
    '"scope": "acid-shop"}': '"scheduled_switchover": {"at": "2030-01-01T00:00:00+00:00", "from": "acid-shop-0", "to": "acid-shop-1"}}'
failover-paused:
  case: zalando-healthy
  answers: {'"dcs_last_seen"': '"pause": true, "dcs_last_seen"'}

semi-sync-off:
  case: mysql-replica-has-wrong-replication-password
  answers:
    "\nstatus\n": "\nstatus\nVariable_name\tValue\nRpl_semi_sync_source_status\tOFF\n"
    "server_id\t100\n": "server_id\t100\nrpl_semi_sync_source_enabled\tON\n"
server-id-shared:
  case: mysql-replica-has-wrong-replication-password
  answers: {"server_id\t101": "server_id\t100"}

sentinel-wrong-master:
  case: sentinel-follows-its-own-master
  objects: {Pod/cache-redis-master-0: null}
  answers: {"mymaster\nip\n192.168.200.171": "mymaster\nip\n192.168.200.8"}
persistence-off:
  case: healthy-redis-replica-in-its-first-sync
  answers: {"save\n3600 1": "save\n", "appendonly\nyes": "appendonly\nno", "aof_enabled:1": "aof_enabled:0"}
persistence-fails:
  case: healthy-redis-replica-in-its-first-sync
  answers: {"aof_last_write_status:ok": "aof_last_write_status:err"}
min-replicas-unmet:
  case: healthy-redis-replica-in-its-first-sync
  answers:
    "min-replicas-to-write\n0": "min-replicas-to-write\n2"
    "role:master\n": "role:master\nmin_slaves_good_slaves:1\n"

schema-disagreement:
  case: cassandra-node-with-local-disk-is-dead
  answers: {"[10.1.1.10, 10.1.2.11]": "[10.1.1.10]\n\n\t\t59adb24e-f3cd-3e02-97f0-5b395827453f: [10.1.2.11]"}
cleanup-running:
  case: cassandra-node-with-local-disk-is-dead
  answers: {"compaction throughput": "5e1f0c10-b2a4-11f0-8d3e-0242ac110002 Cleanup shop orders 1024 4096 bytes 25.00%\ncompaction throughput"}
data-unserved:
  case: kafka-roll-waits-for-a-partition
  answers: {min.insync.replicas=1: min.insync.replicas=2}
throttle-left:
  case: kafka-roll-waits-for-a-partition
  answers: {min.insync.replicas=1: "min.insync.replicas=1,leader.replication.throttled.replicas=0:0"}
exclusion-left:
  case: elasticsearch-half-upgraded
  answers: {'"transient":{}': '"transient":{"cluster.routing.allocation.exclude._name":"es-2"}'}

sentinel-disconnected:
  case: redis-two-sets-two-masters
  objects:
    Pod/cache-redis-master-0: null
  answers:
    "flags\nmaster\n": "flags\ns_down,master\n"

sentinel-stale:
  case: redis-two-sets-two-masters
  objects:
    Pod/cache-redis-master-0: null
  answers:
    "== sentinels mymaster\n": "== sentinels mymaster\nname\nold\nip\n10.9.0.1\nport\n26379\nflags\ns_down,sentinel\n"
pooler-paused:
  objects: &pooler
    Pod/pool: {metadata: {namespace: shop, uid: pool}, spec: {containers: [{name: pgbouncer}]}}
  probes:
  - {namespace: shop, pod: pool, podUid: pool, id: pgbouncer,
    answer: {ended: {exitCode: 0, stderr: "", stdout: "== databases\nname\thost\tpaused\nshop\tdb-0.db\t1\n"}}}
pooler-misrouted:
  objects: *pooler
  probes:
  - {namespace: shop, pod: pool, podUid: pool, id: pgbouncer,
    answer: {ended: {exitCode: 0, stderr: "", stdout: "== databases\nname\thost\tpaused\nshop\tdb-1.db\t0\n"}}}
