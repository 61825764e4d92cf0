# MariaDB with GTID replication, without an operator:
# A member with an empty volume replicates from the current primary; only maria-0 becomes the primary if there is none.
apiVersion: v1
kind: Secret
metadata: {name: maria, labels: {app: maria}}
stringData: {root: not-a-secret, replication: not-a-secret-either}
---
apiVersion: v1
kind: Service
metadata: {name: maria, labels: {app: maria}}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # members find each other before they are ready
  selector: {app: maria}
  ports: [{name: mysql, port: 3306}]
---
# For writes. Selects the primary by pod name, because a restart of the pod would remove a label that was added manually.
apiVersion: v1
kind: Service
metadata: {name: maria-rw, labels: {app: maria}}
spec:
  selector: {app: maria, statefulset.kubernetes.io/pod-name: maria-0}
  ports: [{name: mysql, port: 3306}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: maria, labels: {app: maria}}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: maria}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: maria, labels: {app: maria}}
data:
  replication.sh: |
    # Runs once, on an empty volume, with a server that accepts only local connections and writes no binary log.
    mysql -u root <<SQL
    CREATE USER replicator@'%' IDENTIFIED BY '$REPLICATION_PASSWORD';
    GRANT REPLICATION SLAVE ON *.* TO replicator@'%';
    -- With this privilege, other pods could write to a replica, and every switchover would exchange volumes.
    REVOKE READ_ONLY ADMIN ON *.* FROM root@'%';
    -- The image has another root account, for the machine that has built it.
    DELETE FROM mysql.global_priv WHERE User = 'root' AND Host NOT IN ('%', 'localhost', '127.0.0.1', '::1');
    FLUSH PRIVILEGES;
    SQL
    source=
    for attempt in $(seq 60); do
      for member in maria-0 maria-1 maria-2; do
        [ "$member" != "$HOSTNAME" ] || continue
        read_only=$(mysql -h "$member.maria" --connect-timeout=3 -u root -BNe 'SELECT @@read_only' 2>/dev/null) || continue
        if [ "$read_only" = 0 ]; then source=$member; fi
      done
      if [ -n "$source" ] || [ "$HOSTNAME" = maria-0 ]; then break; fi
      sleep 1
    done
    if [ -n "$source" ]; then
      mysql -u root <<SQL
    CHANGE MASTER TO MASTER_HOST = '$source.maria', MASTER_USER = 'replicator',
      MASTER_PASSWORD = '$REPLICATION_PASSWORD', MASTER_USE_GTID = slave_pos, MASTER_CONNECT_RETRY = 1,
      MASTER_HEARTBEAT_PERIOD = 2;
    SQL
    elif [ "$HOSTNAME" != maria-0 ]; then
      echo "no primary answered" >&2
      exit 1
    fi
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: maria
  labels: {app: maria}
  annotations: {kubectl-stateful.io/keeps-role: "true"} # the start script sets a role only on an empty volume
spec:
  serviceName: maria
  replicas: 3
  selector: {matchLabels: {app: maria}}
  template:
    metadata: {labels: {app: maria}}
    spec:
      terminationGracePeriodSeconds: 60
      securityContext: {fsGroup: 999}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            podAffinityTerm: {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: maria}}}
      containers:
      - name: mariadb
        image: docker.io/library/mariadb:10.11
        imagePullPolicy: IfNotPresent
        command:
        - bash
        - -c
        # A member with a replication source is read-only, also after a restart: RESET SLAVE ALL deletes the file. It does not
        # exist yet when the first start configures a replica.
        - >-
          if [ -s /var/lib/mysql/master.info ] || { [ ! -d /var/lib/mysql/mysql ] && [ "$HOSTNAME" != maria-0 ]; };
          then set -- --read-only; fi;
          exec docker-entrypoint.sh mariadbd --server-id=$((100 + ${HOSTNAME##*-})) --report-host="$HOSTNAME.maria"
          --log-bin=binlog --binlog-format=ROW --log-slave-updates --gtid-strict-mode=ON --relay-log=relay
          --innodb-buffer-pool-size=32M "$@"
        env:
        - {name: MARIADB_ROOT_PASSWORD, valueFrom: {secretKeyRef: {name: maria, key: root}}}
        - {name: REPLICATION_PASSWORD, valueFrom: {secretKeyRef: {name: maria, key: replication}}}
        ports: [{name: mysql, containerPort: 3306}]
        readinessProbe:
          tcpSocket: {port: mysql} # the server does not listen during initialization
          periodSeconds: 2
          timeoutSeconds: 3
        resources: {requests: {cpu: 50m, memory: 96Mi}}
        volumeMounts:
        - {name: data, mountPath: /var/lib/mysql}
        - {name: scripts, mountPath: /docker-entrypoint-initdb.d/replication.sh, subPath: replication.sh}
      volumes:
      - {name: scripts, configMap: {name: maria}}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec:
      accessModes: [ReadWriteOnce]
      storageClassName: local-path
      resources: {requests: {storage: 1Gi}}
