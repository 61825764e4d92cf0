# PostgreSQL with streaming replication, without an operator:
# A member with an empty volume clones the current primary; only db-0 creates a new database if there is none.
apiVersion: v1
kind: Secret
metadata: {name: db, labels: {app: db}}
stringData: {superuser: not-a-secret, replication: not-a-secret-either}
---
apiVersion: v1
kind: Service
metadata: {name: db, labels: {app: db}}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # members find each other before they are ready
  selector: {app: db}
  ports: [{name: postgres, port: 5432}]
---
# For writes. Selects the primary by pod name, because a restart of the pod would remove a label that was added manually.
apiVersion: v1
kind: Service
metadata: {name: db-rw, labels: {app: db}}
spec:
  selector: {app: db, statefulset.kubernetes.io/pod-name: db-0}
  ports: [{name: postgres, port: 5432}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: db, labels: {app: db}}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: db}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: db, labels: {app: db}}
data:
  replication.sh: |
    psql -v ON_ERROR_STOP=1 -v password="$REPLICATION_PASSWORD" -U postgres -d postgres <<'SQL'
    CREATE ROLE replicator REPLICATION LOGIN PASSWORD :'password';
    SQL
    echo "host replication replicator all scram-sha-256" >>"$PGDATA/pg_hba.conf"
  clone.sh: |
    set -euo pipefail
    if [ -s "$PGDATA/PG_VERSION" ]; then exit 0; fi
    export PGUSER=replicator PGPASSWORD=$REPLICATION_PASSWORD PGCONNECT_TIMEOUT=3
    slot=${HOSTNAME//-/_}
    for attempt in $(seq 60); do
      for member in db-0 db-1 db-2; do
        [ "$member" != "$HOSTNAME" ] || continue
        [ "$(psql -h "$member.db" -d postgres -Atc 'SELECT pg_is_in_recovery()' 2>/dev/null)" = f ] || continue
        psql -h "$member.db" -d postgres -Atc "SELECT pg_create_physical_replication_slot('$slot')
          WHERE NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = '$slot')"
        rm -rf "$PGDATA.part" # of an interrupted attempt
        pg_basebackup -d "host=$member.db application_name=$HOSTNAME" -D "$PGDATA.part" -R -X stream -S "$slot" -c fast
        exec mv "$PGDATA.part" "$PGDATA"
      done
      if [ "$HOSTNAME" = db-0 ]; then exit 0; fi
      sleep 1
    done
    echo "no primary answered" >&2
    exit 1
---
apiVersion: apps/v1
kind: StatefulSet
# The init container changes only an empty volume.
metadata: {name: db, labels: {app: db}, annotations: {kubectl-stateful.io/keeps-role: "true"}}
spec:
  serviceName: db
  replicas: 3
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 60
      securityContext: {fsGroup: 999}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            podAffinityTerm: {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: db}}}
      initContainers:
      - name: clone
        image: docker.io/library/postgres:17
        imagePullPolicy: IfNotPresent
        command: [bash, /scripts/clone.sh]
        securityContext: {runAsUser: 999, runAsGroup: 999}
        env: &env
        - {name: PGDATA, value: /var/lib/postgresql/data/pgdata}
        - {name: POSTGRES_PASSWORD, valueFrom: {secretKeyRef: {name: db, key: superuser}}}
        - {name: REPLICATION_PASSWORD, valueFrom: {secretKeyRef: {name: db, key: replication}}}
        volumeMounts:
        - {name: data, mountPath: /var/lib/postgresql/data}
        - {name: scripts, mountPath: /scripts}
      containers:
      - name: postgres
        image: docker.io/library/postgres:17
        imagePullPolicy: IfNotPresent
        args: [-c, shared_buffers=64MB, -c, wal_log_hints=on, -c, max_wal_senders=10, -c, max_replication_slots=10,
          -c, wal_keep_size=64MB, -c, wal_retrieve_retry_interval=500ms, -c, max_slot_wal_keep_size=256MB, -c, max_wal_size=256MB]
        env: *env
        ports: [{name: postgres, containerPort: 5432}]
        # Each check starts a process, so it is frequent only until the first success. It must not restart the server.
        startupProbe:
          exec: &accepts {command: [pg_isready, -q, -U, postgres]}
          periodSeconds: 1
          timeoutSeconds: 3
          failureThreshold: 1000
        readinessProbe:
          exec: *accepts
          periodSeconds: 10
          timeoutSeconds: 3
        resources: {requests: {cpu: 50m, memory: 64Mi}}
        volumeMounts:
        - {name: data, mountPath: /var/lib/postgresql/data}
        - {name: scripts, mountPath: /docker-entrypoint-initdb.d/replication.sh, subPath: replication.sh}
      volumes:
      - {name: scripts, configMap: {name: db}}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec:
      accessModes: [ReadWriteOnce]
      storageClassName: local-path
      resources: {requests: {storage: 1Gi}}
