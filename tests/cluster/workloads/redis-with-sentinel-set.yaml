# Redis with its Sentinels in a StatefulSet of their own. They have no PVC, so each of their pods has a new ID and address.
apiVersion: v1
kind: Service
metadata: {name: store}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: store}
  ports: [{name: redis, port: 6379}]
---
apiVersion: v1
kind: Service
metadata: {name: watch}
spec:
  clusterIP: None
  selector: {app: watch}
  ports: [{name: sentinel, port: 5000}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: scripts}
data:
  master.sh: |
    for number in 0 1 2; do
      master=$(timeout 2 redis-cli -h "watch-$number.watch" -p 5000 SENTINEL get-master-addr-by-name main 2>/dev/null | head -n 1)
      [ -z "$master" ] || break
    done
    master=${master:-store-0.store}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: store}
spec:
  serviceName: store
  replicas: 3
  selector: {matchLabels: {app: store}}
  template:
    metadata: {labels: {app: store}}
    spec:
      topologySpreadConstraints:
      - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway, labelSelector: {matchLabels: {app: store}}}
      containers:
      - name: redis
        image: docker.io/library/redis:7
        imagePullPolicy: IfNotPresent
        command:
        - sh
        - -c
        - |
          . /scripts/master.sh
          printf '%s\n' 'appendonly yes' 'repl-diskless-sync-delay 0' "replica-announce-ip $HOSTNAME.store" \
            "requirepass $REDIS_PASSWORD" "masterauth $REDIS_PASSWORD" >/tmp/redis.conf
          [ "$master" = "$HOSTNAME.store" ] || echo "replicaof $master 6379" >>/tmp/redis.conf
          exec redis-server /tmp/redis.conf
        env: [{name: REDIS_PASSWORD, value: not-a-secret}]
        ports: [{containerPort: 6379}]
        readinessProbe: {tcpSocket: {port: 6379}, periodSeconds: 2}
        volumeMounts: [{name: data, mountPath: /data}, {name: scripts, mountPath: /scripts}]
      volumes: [{name: scripts, configMap: {name: scripts}}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: watch}
spec:
  serviceName: watch
  replicas: 3
  selector: {matchLabels: {app: watch}}
  template:
    metadata: {labels: {app: watch}}
    spec:
      topologySpreadConstraints:
      - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway, labelSelector: {matchLabels: {app: watch}}}
      containers:
      - name: redis
        image: docker.io/library/redis:7
        imagePullPolicy: IfNotPresent
        command:
        - sh
        - -c
        - |
          . /scripts/master.sh
          printf '%s\n' 'port 5000' 'sentinel resolve-hostnames yes' 'sentinel announce-hostnames yes' "sentinel monitor main $master 6379 2" \
            'sentinel auth-pass main not-a-secret' 'sentinel down-after-milliseconds main 10000' 'sentinel failover-timeout main 20000' >/tmp/sentinel.conf
          exec redis-server /tmp/sentinel.conf --sentinel
        readinessProbe: {tcpSocket: {port: 5000}, periodSeconds: 2}
        volumeMounts: [{name: scripts, mountPath: /scripts}]
      volumes: [{name: scripts, configMap: {name: scripts}}]
