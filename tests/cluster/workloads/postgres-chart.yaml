# A chart for PostgreSQL without a failover manager: the first member is always the primary. There are no slots, and no PDB.
apiVersion: v1
kind: Service
metadata: {name: pg}
spec:
  selector: {app: pg, statefulset.kubernetes.io/pod-name: pg-0}
  ports: [{name: postgres, port: 5432}]
---
apiVersion: v1
kind: Service
metadata: {name: pg-hl}
spec:
  clusterIP: None
  selector: {app: pg}
  ports: [{name: postgres, port: 5432}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: init}
data:
  hba.sh: echo "host replication all all scram-sha-256" >>"$PGDATA/pg_hba.conf"
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: pg}
spec:
  serviceName: pg-hl
  replicas: 3
  selector: {matchLabels: {app: pg}}
  template:
    metadata: {labels: {app: pg}}
    spec:
      topologySpreadConstraints:
      - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway, labelSelector: {matchLabels: {app: pg}}}
      containers:
      - name: postgres
        image: docker.io/library/postgres:17
        imagePullPolicy: IfNotPresent
        command:
        - sh
        - -c
        - |
          until [ "$HOSTNAME" = pg-0 ] || [ -s "$PGDATA/PG_VERSION" ]; do
            pg_basebackup -d "host=pg-0.pg-hl user=shop password=$POSTGRES_PASSWORD" -D "$PGDATA" -R -c fast || sleep 1
          done
          exec docker-entrypoint.sh postgres -c wal_keep_size=128MB
        env:
        - {name: PGDATA, value: /var/lib/postgresql/data/pgdata}
        - {name: POSTGRES_USER, value: shop}
        - {name: POSTGRES_PASSWORD, value: not-a-secret}
        ports: [{containerPort: 5432}]
        readinessProbe: {tcpSocket: {port: 5432}, periodSeconds: 2}
        volumeMounts:
        - {name: data, mountPath: /var/lib/postgresql/data}
        - {name: init, mountPath: /docker-entrypoint-initdb.d}
      volumes: [{name: init, configMap: {name: init}}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
