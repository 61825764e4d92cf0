# Three nodes in one ring:
apiVersion: v1
kind: Service
metadata: {name: ca, labels: {app: ca}}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: ca}
  ports: [{name: cql, port: 9042}, {name: internode, port: 7000}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: ca, labels: {app: ca}}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: ca}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: ca, labels: {app: ca}}
spec:
  serviceName: ca
  replicas: 3
  selector: {matchLabels: {app: ca}}
  template:
    metadata: {labels: {app: ca}}
    spec:
      terminationGracePeriodSeconds: 60
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            podAffinityTerm: {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: ca}}}
      containers:
      - name: cassandra
        image: docker.io/library/cassandra:5
        imagePullPolicy: IfNotPresent
        env:
        # Only the first one: a seed joins without streaming its data from the others.
        - {name: CASSANDRA_SEEDS, value: ca-0.ca}
        - {name: CASSANDRA_CLUSTER_NAME, value: shop}
        - {name: CASSANDRA_LISTEN_ADDRESS, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
        - {name: CASSANDRA_RING_DELAY_MS, value: "3000"}
        - {name: MAX_HEAP_SIZE, value: 384m}
        # By default, an idle node wakes up every 2 ms to read the clock.
        - {name: JVM_EXTRA_OPTS, value: "-XX:TieredStopAtLevel=1 -XX:+UnlockDiagnosticVMOptions -XX:-BytecodeVerificationRemote -Dcassandra.approximate_time_precision_ms=100"}
        ports: [{name: internode, containerPort: 7000}, {name: jmx, containerPort: 7199}, {name: cql, containerPort: 9042}]
        # The native transport starts last, when the node has joined, and stops first, when it shuts down.
        readinessProbe:
          tcpSocket: {port: cql}
          periodSeconds: 2
          timeoutSeconds: 3
        resources: {requests: {cpu: 100m, memory: 700Mi}}
        volumeMounts:
        - {name: data, mountPath: /var/lib/cassandra}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec:
      accessModes: [ReadWriteOnce]
      storageClassName: local-path
      resources: {requests: {storage: 1Gi}}
