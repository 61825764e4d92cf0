# Two cluster managers and three data nodes, in two StatefulSets with the labels of the Bitnami chart.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: os-data}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app.kubernetes.io/name: opensearch, app.kubernetes.io/component: data}}
---
apiVersion: v1
kind: Service
metadata: {name: os-master}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: opensearch, app.kubernetes.io/component: master}
  ports: [{name: http, port: 9200}, {name: transport, port: 9300}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: os-master, labels: {helm.sh/chart: opensearch-1.0.0}}
spec:
  serviceName: os-master
  podManagementPolicy: Parallel
  replicas: 2
  selector: {matchLabels: {app.kubernetes.io/name: opensearch, app.kubernetes.io/component: master}}
  template:
    metadata:
      labels: {app.kubernetes.io/instance: os, app.kubernetes.io/name: opensearch, app.kubernetes.io/component: master}
    spec:
      terminationGracePeriodSeconds: 60
      containers:
      - name: opensearch
        image: docker.io/opensearchproject/opensearch:2
        imagePullPolicy: IfNotPresent
        env:
        - {name: node.roles, value: cluster_manager}
        # The only voter, so its removal must move the vote.
        - {name: cluster.initial_cluster_manager_nodes, value: os-master-1}
        - {name: cluster.name, value: shop}
        - {name: network.host, value: 0.0.0.0}
        - {name: network.publish_host, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
        - {name: discovery.seed_hosts, value: os-master}
        - {name: OPENSEARCH_JAVA_OPTS, value: -Xms256m -Xmx320m -XX:TieredStopAtLevel=1 -XX:+UnlockDiagnosticVMOptions -XX:-BytecodeVerificationRemote}
        ports: [{name: http, containerPort: 9200}, {name: transport, containerPort: 9300}]
        # A node without an elected master is not ready.
        readinessProbe:
          httpGet: {port: http, path: "/_cluster/health?cluster_manager_timeout=1s&timeout=1s"}
          periodSeconds: 2
          timeoutSeconds: 3
        resources: {requests: {cpu: 100m, memory: 400Mi}}
        volumeMounts:
        - {name: data, mountPath: /usr/share/opensearch/data}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec:
      accessModes: [ReadWriteOnce]
      storageClassName: local-path
      resources: {requests: {storage: 1Gi}}
---
apiVersion: v1
kind: Service
metadata: {name: os-data}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: opensearch, app.kubernetes.io/component: data}
  ports: [{name: http, port: 9200}, {name: transport, port: 9300}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: os-data, labels: {helm.sh/chart: opensearch-1.0.0}}
spec:
  serviceName: os-data
  podManagementPolicy: Parallel
  replicas: 3
  selector: {matchLabels: {app.kubernetes.io/name: opensearch, app.kubernetes.io/component: data}}
  template:
    metadata:
      labels: {app.kubernetes.io/instance: os, app.kubernetes.io/name: opensearch, app.kubernetes.io/component: data}
    spec:
      terminationGracePeriodSeconds: 60
      containers:
      - name: opensearch
        image: docker.io/opensearchproject/opensearch:2
        imagePullPolicy: IfNotPresent
        env:
        - {name: node.roles, value: data}
        - {name: cluster.name, value: shop}
        - {name: network.host, value: 0.0.0.0}
        - {name: network.publish_host, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
        - {name: discovery.seed_hosts, value: os-master}
        - {name: OPENSEARCH_JAVA_OPTS, value: -Xms256m -Xmx320m -XX:TieredStopAtLevel=1 -XX:+UnlockDiagnosticVMOptions -XX:-BytecodeVerificationRemote}
        ports: [{name: http, containerPort: 9200}, {name: transport, containerPort: 9300}]
        # A node without an elected master is not ready.
        readinessProbe:
          httpGet: {port: http, path: "/_cluster/health?cluster_manager_timeout=1s&timeout=1s"}
          periodSeconds: 2
          timeoutSeconds: 3
        resources: {requests: {cpu: 100m, memory: 400Mi}}
        volumeMounts:
        - {name: data, mountPath: /usr/share/opensearch/data}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec:
      accessModes: [ReadWriteOnce]
      storageClassName: local-path
      resources: {requests: {storage: 1Gi}}
