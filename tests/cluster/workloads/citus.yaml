# Citus: citus-0 is the coordinator, the others are workers: kubectl apply -n NAMESPACE -f citus.yaml
apiVersion: v1
kind: Service
metadata: {name: citus, labels: {app: citus}}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: citus}
  ports: [{name: postgres, port: 5432}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: citus, labels: {app: citus}}
spec:
  serviceName: citus
  podManagementPolicy: Parallel
  replicas: 4
  selector: {matchLabels: {app: citus}}
  template:
    metadata: {labels: {app: citus}}
    spec:
      securityContext: {fsGroup: 999}
      containers:
      - name: postgres
        image: docker.io/local/citus:supplied
        imagePullPolicy: IfNotPresent
        args: [-c, shared_preload_libraries=citus, -c, citus.node_conninfo=sslmode=prefer, -c, wal_level=logical, -c, shared_buffers=32MB]
        env:
        - {name: PGDATA, value: /var/lib/postgresql/data/pgdata}
        - {name: POSTGRES_PASSWORD, value: not-a-secret}
        # The servers log in to each other with it.
        - {name: PGPASSWORD, value: not-a-secret}
        ports: [{name: postgres, containerPort: 5432}]
        readinessProbe: {exec: {command: [pg_isready, -q, -h, 127.0.0.1]}, periodSeconds: 3, timeoutSeconds: 3}
        volumeMounts: [{name: data, mountPath: /var/lib/postgresql/data}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], storageClassName: local-path, resources: {requests: {storage: 1Gi}}}
