# Three masters and four tablet servers of YugabyteDB. Written from its documentation, and never run.
apiVersion: v1
kind: Service
metadata: {name: yb-masters, labels: {app: yb-master}}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: yb-master}
  ports: [{name: rpc, port: 7100}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: yb-master, labels: {app: yb-master}, annotations: {kubectl-stateful.io/database: yb}}
spec:
  serviceName: yb-masters
  podManagementPolicy: Parallel
  replicas: 3
  selector: {matchLabels: {app: yb-master}}
  template:
    metadata: {labels: {app: yb-master}}
    spec:
      containers:
      - name: yb-master
        image: docker.io/local/yugabyte:supplied
        imagePullPolicy: IfNotPresent
        env: [{name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]
        command:
        - /home/yugabyte/bin/yb-master
        - --fs_data_dirs=/data
        - --rpc_bind_addresses=$(POD).yb-masters:7100
        - --webserver_interface=0.0.0.0
        - --enable_ysql=true
        - --master_addresses=yb-master-0.yb-masters:7100,yb-master-1.yb-masters:7100,yb-master-2.yb-masters:7100
        - --replication_factor=3
        - --memory_limit_hard_bytes=1073741824
        ports: [{name: rpc, containerPort: 7100}, {name: http, containerPort: 7000}]
        readinessProbe: {tcpSocket: {port: rpc}, periodSeconds: 5}
        volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], storageClassName: local-path, resources: {requests: {storage: 2Gi}}}
---
apiVersion: v1
kind: Service
metadata: {name: yb-tservers, labels: {app: yb-tserver}}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: yb-tserver}
  ports: [{name: rpc, port: 9100}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: yb-tserver, labels: {app: yb-tserver}, annotations: {kubectl-stateful.io/database: yb}}
spec:
  serviceName: yb-tservers
  podManagementPolicy: Parallel
  replicas: 4
  selector: {matchLabels: {app: yb-tserver}}
  template:
    metadata: {labels: {app: yb-tserver}}
    spec:
      containers:
      - name: yb-tserver
        image: docker.io/local/yugabyte:supplied
        imagePullPolicy: IfNotPresent
        env: [{name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]
        command:
        - /home/yugabyte/bin/yb-tserver
        - --fs_data_dirs=/data
        - --rpc_bind_addresses=$(POD).yb-tservers:9100
        - --webserver_interface=0.0.0.0
        - --enable_ysql=true
        - --tserver_master_addrs=yb-master-0.yb-masters:7100,yb-master-1.yb-masters:7100,yb-master-2.yb-masters:7100
        - --pgsql_proxy_bind_address=0.0.0.0:5433
        - --memory_limit_hard_bytes=1610612736
        ports: [{name: rpc, containerPort: 9100}, {name: http, containerPort: 9000}]
        readinessProbe: {tcpSocket: {port: rpc}, periodSeconds: 5}
        volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], storageClassName: local-path, resources: {requests: {storage: 2Gi}}}
