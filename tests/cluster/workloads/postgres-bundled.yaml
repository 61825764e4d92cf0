# The database that the chart of an application brings along: one member behind a Service for all its pods. The chart was written for
# another image, so it sets a password for the role postgres, which does not exist here. Every login needs a password.
apiVersion: v1
kind: Service
metadata: {name: db}
spec:
  selector: {app: db}
  ports: [{name: postgres, port: 5432}]
---
apiVersion: v1
kind: Service
metadata: {name: db-hl}
spec:
  clusterIP: None
  selector: {app: db}
  ports: [{name: postgres, port: 5432}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: init}
data:
  hba.sh: printf '%s scram-sha-256\n' 'local all all' 'host all all all' 'host replication all all' >"$PGDATA/pg_hba.conf"
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  serviceName: db-hl
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      containers:
      - name: metrics-db
        image: docker.io/library/postgres:17
        imagePullPolicy: IfNotPresent
        env:
        - {name: PGDATA, value: /var/lib/postgresql/data/pgdata}
        - {name: POSTGRES_USER, value: shop}
        - {name: POSTGRES_PASSWORD, value: not-a-secret}
        - {name: POSTGRES_POSTGRES_PASSWORD, value: not-used}
        - {name: POSTGRES_DB, value: orders}
        ports: [{containerPort: 5432}]
        readinessProbe: {tcpSocket: {port: 5432}, periodSeconds: 1}
        volumeMounts:
        - {name: data, mountPath: /var/lib/postgresql/data}
        - {name: init, mountPath: /docker-entrypoint-initdb.d}
      volumes: [{name: init, configMap: {name: init}}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], storageClassName: network, resources: {requests: {storage: 1Gi}}}
