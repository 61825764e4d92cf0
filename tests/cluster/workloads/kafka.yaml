# Three controllers with a dynamic quorum and two brokers, in two StatefulSets with the labels of the Bitnami chart.
# kafka-controller-2 is also a broker, so five JVMs cover all three kinds of servers.
apiVersion: v1
kind: ConfigMap
metadata: {name: kafka}
data:
  CLUSTER_ID: 4L6g3nShT-eMCtK--X86sw
  # Each controller with the directory ID that its volume gets when it is formatted.
  INITIAL_CONTROLLERS: "0@kafka-controller-0.kafka-controller:9093:JEXY6aqzQY-32P5TStzaFg,\
    1@kafka-controller-1.kafka-controller:9093:MvDxzVmcRsaTz33bUuRU6A,\
    2@kafka-controller-2.kafka-controller:9093:07R5amHmR32VDA6jHkGbTA"
  KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS: "kafka-controller-0.kafka-controller:9093,\
    kafka-controller-1.kafka-controller:9093,kafka-controller-2.kafka-controller:9093"
  # A new pod has a new address. A JVM caches the old one for 30 s.
  JDK_JAVA_OPTIONS: -Dsun.net.inetaddr.ttl=1
  KAFKA_HEAP_OPTS: -Xmx256m -XX:TieredStopAtLevel=1 -XX:+UnlockDiagnosticVMOptions -XX:-BytecodeVerificationRemote
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT
  KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS: "3"
  KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: "2"
  KAFKA_LOG_CLEANER_DEDUPE_BUFFER_SIZE: "8388608"
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: kafka}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app.kubernetes.io/name: kafka}}
---
apiVersion: v1
kind: Service
metadata: {name: kafka-controller}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # servers find each other before they are ready
  selector: {app.kubernetes.io/name: kafka, app.kubernetes.io/component: controller}
  ports: [{name: client, port: 9092}, {name: controller, port: 9093}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: kafka-controller, labels: {helm.sh/chart: kafka-32.0.0}}
spec:
  serviceName: kafka-controller
  podManagementPolicy: Parallel
  replicas: 3
  selector: {matchLabels: {app.kubernetes.io/name: kafka, app.kubernetes.io/component: controller}}
  template:
    metadata:
      labels: {app.kubernetes.io/instance: kafka, app.kubernetes.io/name: kafka, app.kubernetes.io/component: controller}
    spec:
      enableServiceLinks: false # they would create variables that begin with KAFKA_
      terminationGracePeriodSeconds: 60
      containers:
      - name: kafka
        image: docker.io/apache/kafka:3
        imagePullPolicy: IfNotPresent
        command:
        - bash
        - -c
        - |
          id=${HOSTNAME##*-} roles=controller listeners=CONTROLLER://$HOSTNAME.kafka-controller:9093
          if [ "$id" = 2 ]; then roles+=,broker listeners+=,PLAINTEXT://$HOSTNAME.kafka-controller:9092; fi
          export KAFKA_NODE_ID=$id KAFKA_PROCESS_ROLES=$roles KAFKA_ADVERTISED_LISTENERS=$listeners
          KAFKA_LISTENERS=${listeners//$HOSTNAME.kafka-controller/} exec docker-entrypoint.sh
        envFrom: [{configMapRef: {name: kafka}}]
        ports: [{name: controller, containerPort: 9093}]
        readinessProbe:
          tcpSocket: {port: controller}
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
---
apiVersion: v1
kind: Service
metadata: {name: kafka-broker}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # servers find each other before they are ready
  selector: {app.kubernetes.io/name: kafka, app.kubernetes.io/component: broker}
  ports: [{name: client, port: 9092}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: kafka-broker, labels: {helm.sh/chart: kafka-32.0.0}}
spec:
  serviceName: kafka-broker
  podManagementPolicy: Parallel
  replicas: 2
  selector: {matchLabels: {app.kubernetes.io/name: kafka, app.kubernetes.io/component: broker}}
  template:
    metadata:
      labels: {app.kubernetes.io/instance: kafka, app.kubernetes.io/name: kafka, app.kubernetes.io/component: broker}
    spec:
      enableServiceLinks: false # they would create variables that begin with KAFKA_
      terminationGracePeriodSeconds: 60
      containers:
      - name: kafka
        image: docker.io/apache/kafka:3
        imagePullPolicy: IfNotPresent
        command:
        - bash
        - -c
        - |
          export KAFKA_NODE_ID=$((100 + ${HOSTNAME##*-})) KAFKA_PROCESS_ROLES=broker KAFKA_LISTENERS=PLAINTEXT://:9092
          KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://$HOSTNAME.kafka-broker:9092 exec docker-entrypoint.sh
        envFrom: [{configMapRef: {name: kafka}}]
        ports: [{name: client, containerPort: 9092}]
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
