# Three data nodes that are also master-eligible:
apiVersion: v1
kind: Service
metadata: {name: os, labels: {app: os}}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: os}
  ports: [{name: http, port: 9200}, {name: transport, port: 9300}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: os, labels: {app: os}}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: os}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: os, labels: {app: os}}
spec:
  serviceName: os
  # The first election needs a quorum.
  podManagementPolicy: Parallel
  replicas: 3
  selector: {matchLabels: {app: os}}
  template:
    metadata: {labels: {app: os}}
    spec:
      terminationGracePeriodSeconds: 60
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            podAffinityTerm: {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: os}}}
      containers:
      - name: opensearch
        image: docker.io/opensearchproject/opensearch:2
        imagePullPolicy: IfNotPresent
        env:
        - {name: cluster.name, value: shop}
        - {name: network.host, value: 0.0.0.0}
        - {name: network.publish_host, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
        - {name: discovery.seed_hosts, value: os}
        - {name: cluster.initial_cluster_manager_nodes, value: "os-0,os-1,os-2"}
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
