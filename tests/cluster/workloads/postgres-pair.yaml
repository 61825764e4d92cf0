# A primary and its standby in two StatefulSets, whose names do not indicate their roles. Only the primary's template names the superuser.
apiVersion: v1
kind: Service
metadata: {name: main}
spec:
  selector: {app: main}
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
metadata: {name: main, annotations: {kubectl-stateful.io/database: main}}
spec:
  serviceName: main
  selector: {matchLabels: {app: main}}
  template:
    metadata: {labels: {app: main}}
    spec:
      containers:
      - name: postgres
        image: docker.io/library/postgres:17
        args: [-c, archive_mode=on, -c, wal_keep_size=64MB]
        env:
        - {name: PGDATA, value: /var/lib/postgresql/data/pgdata}
        - {name: POSTGRES_USER, value: shop}
        - {name: POSTGRES_PASSWORD, value: not-a-secret}
        volumeMounts:
        - {name: data, mountPath: /var/lib/postgresql/data}
        - {name: init, mountPath: /docker-entrypoint-initdb.d}
      volumes: [{name: init, configMap: {name: init}}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: copy, annotations: {kubectl-stateful.io/database: main}}
spec:
  serviceName: copy
  selector: {matchLabels: {app: copy}}
  template:
    metadata: {labels: {app: copy}}
    spec:
      containers:
      - name: postgres
        image: docker.io/library/postgres:17
        command:
        - sh
        - -c
        - |
          until [ -s "$PGDATA/PG_VERSION" ]; do
            pg_basebackup -d 'host=main user=shop password=not-a-secret' -D "$PGDATA" -R -c fast || sleep 1
          done
          exec docker-entrypoint.sh postgres -c archive_mode=on -c wal_keep_size=64MB
        env: [{name: PGDATA, value: /var/lib/postgresql/data/pgdata}]
        readinessProbe: {tcpSocket: {port: 5432}, periodSeconds: 2}
        volumeMounts: [{name: data, mountPath: /var/lib/postgresql/data}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
