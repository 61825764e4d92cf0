# A primary and its replica in two StatefulSets that were written by hand. They differ in every name, and no label relates them.
apiVersion: v1
kind: Service
metadata: {name: sql-m-node}
spec:
  clusterIP: None
  selector: {app: sql-m-node}
  ports: [{name: mysql, port: 3306}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: sql-m-node}
data:
  init.sql: |
    CREATE DATABASE IF NOT EXISTS shop;
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: sql-m-node}
spec:
  serviceName: sql-m-node
  selector: {matchLabels: {app: sql-m-node}}
  template:
    metadata: {labels: {app: sql-m-node}}
    spec:
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            podAffinityTerm: {topologyKey: kubernetes.io/hostname, labelSelector: {matchExpressions: [{key: app, operator: Exists}]}}
      containers:
      - name: sql-master
        image: docker.io/library/mariadb:10.11
        imagePullPolicy: IfNotPresent
        command: [sh, -c, 'exec docker-entrypoint.sh mariadbd --log-bin=bin --log-slave-updates --read-only=0 --server-id=1${HOSTNAME##*-}']
        env: [{name: MARIADB_ROOT_PASSWORD, value: not-a-secret}, {name: MARIADB_DATABASE, value: shop}]
        ports: [{containerPort: 3306}]
        readinessProbe: {tcpSocket: {port: 3306}, periodSeconds: 2}
        volumeMounts:
        - {name: files, mountPath: /var/lib/mysql}
        - {name: init, mountPath: /docker-entrypoint-initdb.d}
      volumes: [{name: init, configMap: {name: sql-m-node}}]
  volumeClaimTemplates:
  - metadata: {name: files}
    spec: {accessModes: [ReadWriteOnce], storageClassName: network, resources: {requests: {storage: 1Gi}}}
---
apiVersion: v1
kind: Service
metadata: {name: sql-s-node}
spec:
  clusterIP: None
  selector: {app: sql-s-node}
  ports: [{name: mysql, port: 3306}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: sql-s-node}
data:
  init.sql: |
    CREATE DATABASE IF NOT EXISTS shop;
    CHANGE MASTER TO MASTER_HOST='sql-m-node-0.sql-m-node', MASTER_USER='root', MASTER_PASSWORD='not-a-secret',
      MASTER_USE_GTID=slave_pos, MASTER_CONNECT_RETRY=2;
  mark.sh: touch /var/lib/mysql/replica.lock
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: sql-s-node}
spec:
  serviceName: sql-s-node
  selector: {matchLabels: {app: sql-s-node}}
  template:
    metadata: {labels: {app: sql-s-node}}
    spec:
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            podAffinityTerm: {topologyKey: kubernetes.io/hostname, labelSelector: {matchExpressions: [{key: app, operator: Exists}]}}
      containers:
      - name: sql-slave
        image: docker.io/library/mariadb:10.11
        imagePullPolicy: IfNotPresent
        command: [sh, -c, 'exec docker-entrypoint.sh mariadbd --log-bin=bin --log-slave-updates --read-only=1 --server-id=2${HOSTNAME##*-}']
        # As in charts whose hook sets a replica up once: without the marker, the pod never becomes ready.
        lifecycle: {postStart: {exec: {command: [sh, -c, 'until [ -e /var/lib/mysql/replica.lock ]; do sleep 1; done']}}}
        env: [{name: MARIADB_ROOT_PASSWORD, value: not-a-secret}, {name: MARIADB_DATABASE, value: shop}]
        ports: [{containerPort: 3306}]
        readinessProbe: {tcpSocket: {port: 3306}, periodSeconds: 2}
        volumeMounts:
        - {name: storage, mountPath: /var/lib/mysql}
        - {name: init, mountPath: /docker-entrypoint-initdb.d}
      volumes: [{name: init, configMap: {name: sql-s-node}}]
  volumeClaimTemplates:
  - metadata: {name: storage}
    spec: {accessModes: [ReadWriteOnce], storageClassName: network, resources: {requests: {storage: 1Gi}}}
