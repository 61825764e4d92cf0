# Redis without PVCs; cache-0 always starts as the master.
apiVersion: v1
kind: Service
metadata: {name: cache}
spec:
  clusterIP: None
  selector: {app: cache}
  ports: [{name: redis, port: 6379}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: cache}
spec:
  serviceName: cache
  replicas: 2
  selector: {matchLabels: {app: cache}}
  template:
    metadata: {labels: {app: cache}}
    spec:
      containers:
      - name: redis
        image: docker.io/library/redis:7
        command:
        - bash
        - -c
        - |
          [ "$HOSTNAME" = cache-0 ] || set -- --replicaof cache-0.cache 6379
          exec redis-server --protected-mode no --repl-diskless-sync-delay 0 "$@"
