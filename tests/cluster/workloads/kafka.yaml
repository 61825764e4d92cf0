# Three combined brokers and controllers, with a dynamic quorum:
apiVersion: v1
kind: Service
metadata: {name: kafka, labels: {app: kafka}}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # controllers find each other before they are ready
  selector: {app: kafka}
  ports: [{name: client, port: 9092}, {name: controller, port: 9093}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: kafka, labels: {app: kafka}}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: kafka}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: kafka, labels: {app: kafka}}
spec:
  serviceName: kafka
  # A single broker is not ready: it needs a quorum of controllers.
  podManagementPolicy: Parallel
  replicas: 3
  selector: {matchLabels: {app: kafka}}
  template:
    metadata: {labels: {app: kafka}}
    spec:
      enableServiceLinks: false # they would create variables that begin with KAFKA_
      terminationGracePeriodSeconds: 60
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            podAffinityTerm: {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: kafka}}}
      containers:
      - name: kafka
        image: docker.io/apache/kafka:3
        imagePullPolicy: IfNotPresent
        # The node ID is the ordinal of the pod.
        command: [bash, -c, 'KAFKA_NODE_ID=${HOSTNAME##*-} exec docker-entrypoint.sh']
        env:
        - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        - {name: CLUSTER_ID, value: 4L6g3nShT-eMCtK--X86sw}
        # Each controller with the directory ID that its volume gets when it is formatted.
        - name: INITIAL_CONTROLLERS
          value: 0@kafka-0.kafka:9093:JEXY6aqzQY-32P5TStzaFg,1@kafka-1.kafka:9093:MvDxzVmcRsaTz33bUuRU6A,2@kafka-2.kafka:9093:07R5amHmR32VDA6jHkGbTA
        - {name: KAFKA_HEAP_OPTS, value: -Xmx256m -XX:TieredStopAtLevel=1 -XX:+UnlockDiagnosticVMOptions -XX:-BytecodeVerificationRemote}
        - {name: KAFKA_PROCESS_ROLES, value: "broker,controller"}
        - {name: KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS, value: "kafka-0.kafka:9093,kafka-1.kafka:9093,kafka-2.kafka:9093"}
        - {name: KAFKA_LISTENERS, value: "PLAINTEXT://:9092,CONTROLLER://:9093"}
        - {name: KAFKA_ADVERTISED_LISTENERS, value: "PLAINTEXT://$(POD).kafka:9092,CONTROLLER://$(POD).kafka:9093"}
        - {name: KAFKA_CONTROLLER_LISTENER_NAMES, value: CONTROLLER}
        - {name: KAFKA_LISTENER_SECURITY_PROTOCOL_MAP, value: "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT"}
        - {name: KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS, value: "3"}
        - {name: KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR, value: "2"}
        - {name: KAFKA_LOG_CLEANER_DEDUPE_BUFFER_SIZE, value: "8388608"}
        ports: [{name: client, containerPort: 9092}, {name: controller, containerPort: 9093}]
        readinessProbe:
          tcpSocket: {port: client}
          periodSeconds: 3
        resources: {requests: {cpu: 50m, memory: 400Mi}}
        volumeMounts:
        - {name: data, mountPath: /var/lib/kafka/data}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec:
      accessModes: [ReadWriteOnce]
      storageClassName: local-path
      resources: {requests: {storage: 256Mi}}
