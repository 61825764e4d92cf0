# Two PgBouncers in front of postgres.yaml. Clients connect to service/pool, port 6432.
apiVersion: v1
kind: Secret
metadata: {name: pool}
stringData:
  pgbouncer.ini: |
    [databases]
    postgres = host=db-rw

    [pgbouncer]
    listen_addr = *
    listen_port = 6432
    unix_socket_dir =
    auth_type = scram-sha-256
    auth_file = /etc/pgbouncer/userlist.txt
    admin_users = postgres
    pool_mode = transaction
    log_connections = 0
    log_disconnections = 0
  userlist.txt: |
    "postgres" "not-a-secret"
---
apiVersion: v1
kind: Service
metadata: {name: pool}
spec:
  selector: {app: pool}
  ports: [{name: postgres, port: 6432}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: pool}
spec:
  replicas: 2
  selector: {matchLabels: {app: pool}}
  template:
    metadata: {labels: {app: pool}}
    spec:
      containers:
      - name: pool
        image: docker.io/local/pgbouncer:1
        imagePullPolicy: IfNotPresent
        readinessProbe: {tcpSocket: {port: 6432}, periodSeconds: 1}
        securityContext: {readOnlyRootFilesystem: true}
        volumeMounts: [{name: config, mountPath: /etc/pgbouncer}]
      volumes:
      - {name: config, secret: {secretName: pool}}
