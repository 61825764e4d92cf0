# Redis with replicas, without Sentinel:
# The role of each member is in the configuration file on its volume, so it survives a restart, also after a promotion.
# Only redis-0 starts as a master.
apiVersion: v1
kind: Secret
metadata: {name: redis, labels: {app: redis}}
stringData: {password: not-a-secret}
---
apiVersion: v1
kind: Service
metadata: {name: redis, labels: {app: redis}}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # members find each other before they are ready
  selector: {app: redis}
  ports: [{name: redis, port: 6379}]
---
# For writes. Selects the master by pod name, because a restart of the pod would remove a label that was added manually.
apiVersion: v1
kind: Service
metadata: {name: redis-rw, labels: {app: redis}}
spec:
  selector: {app: redis, statefulset.kubernetes.io/pod-name: redis-0}
  ports: [{name: redis, port: 6379}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: redis, labels: {app: redis}}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: redis}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: redis, labels: {app: redis}}
data:
  start.sh: |
    set -eu
    if [ ! -s redis.conf ]; then
      printf '%s\n' 'appendonly yes' 'repl-diskless-sync-delay 0' >redis.conf.part
      if [ "$HOSTNAME" != redis-0 ]; then echo "replicaof redis-0.redis 6379" >>redis.conf.part; fi
      mv redis.conf.part redis.conf
    fi
    exec docker-entrypoint.sh redis.conf --requirepass "$REDIS_PASSWORD" --masterauth "$REDIS_PASSWORD"
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: redis
  labels: {app: redis}
  annotations: {kubectl-stateful.io/keeps-role: "true"} # the start script sets a role only on an empty volume
spec:
  serviceName: redis
  replicas: 3
  selector: {matchLabels: {app: redis}}
  template:
    metadata: {labels: {app: redis}}
    spec:
      terminationGracePeriodSeconds: 30
      securityContext: {runAsUser: 999, runAsGroup: 999, fsGroup: 999}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            podAffinityTerm: {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: redis}}}
      containers:
      - name: redis
        image: docker.io/library/redis:7
        imagePullPolicy: IfNotPresent
        command: [sh, /scripts/start.sh]
        env:
        - {name: REDIS_PASSWORD, valueFrom: {secretKeyRef: {name: redis, key: password}}}
        ports: [{name: redis, containerPort: 6379}]
        readinessProbe:
          tcpSocket: {port: redis}
          periodSeconds: 2
          timeoutSeconds: 3
        resources: {requests: {cpu: 20m, memory: 32Mi}}
        volumeMounts:
        - {name: data, mountPath: /data}
        - {name: scripts, mountPath: /scripts}
      volumes:
      - {name: scripts, configMap: {name: redis}}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec:
      accessModes: [ReadWriteOnce]
      storageClassName: local-path
      resources: {requests: {storage: 256Mi}}
