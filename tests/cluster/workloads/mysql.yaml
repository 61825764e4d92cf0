# MySQL with GTID replication, without an operator:
# A member with an empty volume replicates from the current primary; only my-0 becomes the primary if there is none.
apiVersion: v1
kind: Secret
metadata: {name: my, labels: {app: my}}
stringData: {root: not-a-secret, replication: not-a-secret-either}
---
apiVersion: v1
kind: Service
metadata: {name: my, labels: {app: my}}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # members find each other before they are ready
  selector: {app: my}
  ports: [{name: mysql, port: 3306}]
---
# For writes. Selects the primary by pod name, because a restart of the pod would remove a label that was added manually.
apiVersion: v1
kind: Service
metadata: {name: my-rw, labels: {app: my}}
spec:
  selector: {app: my, statefulset.kubernetes.io/pod-name: my-0}
  ports: [{name: mysql, port: 3306}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: my, labels: {app: my}}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: my}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: my, labels: {app: my}}
data:
  replication.sh: |
    # Runs once, on an empty volume, with a server that accepts only local connections and writes no binary log.
    mysql -u root <<SQL
    CREATE USER replicator@'%' IDENTIFIED BY '$REPLICATION_PASSWORD';
    GRANT REPLICATION SLAVE ON *.* TO replicator@'%';
    SQL
    source=
    for attempt in $(seq 60); do
      for member in my-0 my-1 my-2; do
        [ "$member" != "$HOSTNAME" ] || continue
        read_only=$(mysql -h "$member.my" --connect-timeout=3 -u root -BNe 'SELECT @@read_only' 2>/dev/null) || continue
        if [ "$read_only" = 0 ]; then source=$member; fi
      done
      if [ -n "$source" ] || [ "$HOSTNAME" = my-0 ]; then break; fi
      sleep 1
    done
    if [ -n "$source" ]; then
      mysql -u root <<SQL
    SET PERSIST super_read_only = ON;
    CHANGE REPLICATION SOURCE TO SOURCE_HOST = '$source.my', SOURCE_USER = 'replicator',
      SOURCE_PASSWORD = '$REPLICATION_PASSWORD', SOURCE_AUTO_POSITION = 1, GET_SOURCE_PUBLIC_KEY = 1,
      SOURCE_CONNECT_RETRY = 1, SOURCE_RETRY_COUNT = 1000000, SOURCE_HEARTBEAT_PERIOD = 2;
    SQL
    elif [ "$HOSTNAME" != my-0 ]; then
      echo "no primary answered" >&2
      exit 1
    fi
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: my
  labels: {app: my}
  annotations: {kubectl-stateful.io/keeps-role: "true"} # the start script sets a role only on an empty volume
spec:
  serviceName: my
  replicas: 3
  selector: {matchLabels: {app: my}}
  template:
    metadata: {labels: {app: my}}
    spec:
      terminationGracePeriodSeconds: 60
      securityContext: {fsGroup: 999}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            podAffinityTerm: {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: my}}}
      containers:
      - name: mysql
        image: docker.io/library/mysql:9
        imagePullPolicy: IfNotPresent
        command:
        - bash
        - -c
        # The official image has no host cache either. With one, the readiness probes would get their node blocked.
        - >-
          exec docker-entrypoint.sh mysqld --server-id=$((100 + ${HOSTNAME##*-})) --report-host="$HOSTNAME.my"
          --gtid-mode=ON --enforce-gtid-consistency=ON --mysqlx=0 --innodb-buffer-pool-size=32M
          --innodb-redo-log-capacity=16M --relay-log=relay --host-cache-size=0
        env:
        - {name: MYSQL_ROOT_PASSWORD, valueFrom: {secretKeyRef: {name: my, key: root}}}
        - {name: REPLICATION_PASSWORD, valueFrom: {secretKeyRef: {name: my, key: replication}}}
        ports: [{name: mysql, containerPort: 3306}]
        readinessProbe:
          tcpSocket: {port: mysql} # the server does not listen during initialization
          periodSeconds: 2
          timeoutSeconds: 3
        resources: {requests: {cpu: 50m, memory: 256Mi}}
        volumeMounts:
        - {name: data, mountPath: /var/lib/mysql}
        - {name: scripts, mountPath: /docker-entrypoint-initdb.d/replication.sh, subPath: replication.sh}
      volumes:
      - {name: scripts, configMap: {name: my}}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec:
      accessModes: [ReadWriteOnce]
      storageClassName: local-path
      resources: {requests: {storage: 1Gi}}
