# PostgreSQL under repmgrd, which elects a standby when the primary is gone. A member that finds a primary at its start re-clones it.
# Clients connect through HAProxy, which asks each member for its role.
apiVersion: v1
kind: Service
metadata: {name: db, labels: {app: db}}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: db}
  ports: [{name: postgres, port: 5432}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: db, labels: {app: db}}
data:
  start.sh: |
    set -eu
    export PGCONNECT_TIMEOUT=2 PGPASSWORD=$POSTGRES_PASSWORD
    cat >/tmp/repmgr.conf <<END
    node_id=$((1 + ${HOSTNAME##*-}))
    node_name='$HOSTNAME'
    conninfo='host=$HOSTNAME.db user=postgres dbname=repmgr connect_timeout=2'
    data_directory='$PGDATA'
    failover=automatic
    promote_command='repmgr -f /tmp/repmgr.conf standby promote'
    follow_command='repmgr -f /tmp/repmgr.conf standby follow --upstream-node-id=%n'
    monitor_interval_secs=1
    reconnect_attempts=2
    reconnect_interval=1
    END
    repmgr() { command repmgr -f /tmp/repmgr.conf "$@"; }
    primary=
    for member in db-0 db-1 db-2; do
      if [ "$(psql -h $member.db -U postgres -d repmgr -Atc 'SELECT pg_is_in_recovery()')" = f ]; then primary=$member.db; fi
    done
    if [ -n "$primary" ]; then
      rm -rf "$PGDATA"
      repmgr -h "$primary" -U postgres -d repmgr standby clone --fast-checkpoint
      pg_ctl -w start
      repmgr standby register --force
    elif [ -e "$PGDATA/PG_VERSION" ]; then
      pg_ctl -w start
    else
      [ "$HOSTNAME" = "${REPMGR_PRIMARY_HOST%%.*}" ]
      initdb -U postgres --pwfile=<(echo "$POSTGRES_PASSWORD")
      printf '%s\n' "listen_addresses = '*'" "shared_preload_libraries = repmgr" "shared_buffers = 16MB" "wal_keep_size = 128MB" >>"$PGDATA/postgresql.conf"
      printf 'host %s all all scram-sha-256\n' all replication >>"$PGDATA/pg_hba.conf"
      pg_ctl -w start
      createdb -U postgres repmgr
      repmgr primary register
    fi
    trap 'pg_ctl stop -m fast; exit' TERM
    repmgrd -f /tmp/repmgr.conf --daemonize=false --no-pid-file &
    wait $!
  is-primary.sh: |
    #!/bin/sh
    [ "$(PGCONNECT_TIMEOUT=2 psql -h "$HAPROXY_SERVER_ADDR" -U postgres -Atc 'SELECT pg_is_in_recovery()')" = f ]
  haproxy.cfg: |
    global
      external-check preserve-env
      insecure-fork-wanted
      maxconn 100
    resolvers cluster
      parse-resolv-conf
      hold valid 1s
      hold nx 1s
    listen primary
      bind :5432
      timeout connect 2s
      timeout client 1h
      timeout server 1h
      option external-check
      external-check path /usr/lib/postgresql/17/bin
      external-check command /scripts/is-primary.sh
      default-server check inter 2s fall 1 rise 1 on-marked-down shutdown-sessions resolvers cluster init-addr none
      server db-0 "db-0.db.${NAMESPACE}.svc.cluster.local:5432"
      server db-1 "db-1.db.${NAMESPACE}.svc.cluster.local:5432"
      server db-2 "db-2.db.${NAMESPACE}.svc.cluster.local:5432"
---
apiVersion: v1
kind: Service
metadata: {name: db-haproxy}
spec:
  selector: {app: db-haproxy}
  ports: [{name: postgres, port: 5432}]
---
apiVersion: v1
kind: Pod
metadata: {name: proxy, labels: {app: db-haproxy}}
spec:
  terminationGracePeriodSeconds: 1
  containers:
  - name: haproxy
    image: docker.io/local/repmgr:5
    imagePullPolicy: IfNotPresent
    command: [haproxy, -f, /scripts/haproxy.cfg]
    env:
    - {name: PGPASSWORD, value: not-a-secret}
    - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
    volumeMounts: [{name: scripts, mountPath: /scripts}]
  volumes: [{name: scripts, configMap: {name: db, defaultMode: 0o755}}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db, labels: {app: db}}
spec:
  serviceName: db
  replicas: 3
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      securityContext: {fsGroup: 999}
      topologySpreadConstraints:
      - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway, labelSelector: {matchLabels: {app: db}}}
      containers:
      - name: postgres
        image: docker.io/local/repmgr:5
        imagePullPolicy: IfNotPresent
        command: [bash, /scripts/start.sh]
        env:
        - {name: PGDATA, value: /var/lib/postgresql/data/pgdata}
        - {name: POSTGRES_PASSWORD, value: not-a-secret}
        - {name: REPMGR_PRIMARY_HOST, value: db-0.db}
        ports: [{name: postgres, containerPort: 5432}]
        readinessProbe:
          exec: {command: [sh, -c, "psql -U postgres -d repmgr -Atc 'SELECT repmgr.repmgrd_is_running()' | grep -q t"]}
          periodSeconds: 2
        volumeMounts:
        - {name: data, mountPath: /var/lib/postgresql/data}
        - {name: scripts, mountPath: /scripts}
      volumes: [{name: scripts, configMap: {name: db}}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], storageClassName: local-path, resources: {requests: {storage: 1Gi}}}
