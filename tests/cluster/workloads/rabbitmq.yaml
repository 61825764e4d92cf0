# Three nodes of one cluster: kubectl apply -n NAMESPACE -f rabbitmq.yaml
apiVersion: v1
kind: Service
metadata: {name: mq, labels: {app: mq}}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # nodes find each other before they are ready
  selector: {app: mq}
  ports: [{name: amqp, port: 5672}, {name: epmd, port: 4369}, {name: cluster, port: 25672}]
---
apiVersion: v1
kind: Secret
metadata: {name: mq, labels: {app: mq}}
stringData: {cookie: not-a-secret}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: mq, labels: {app: mq}}
data:
  10-cluster.conf: |
    cluster_formation.peer_discovery_backend = classic_config
    cluster_formation.classic_config.nodes.1 = rabbit@mq-0.mq
    cluster_formation.classic_config.nodes.2 = rabbit@mq-1.mq
    cluster_formation.classic_config.nodes.3 = rabbit@mq-2.mq
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: mq, labels: {app: mq}}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: mq}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: mq, labels: {app: mq}}
spec:
  serviceName: mq
  # After all nodes were stopped, each waits for the others.
  podManagementPolicy: Parallel
  replicas: 3
  selector: {matchLabels: {app: mq}}
  template:
    metadata: {labels: {app: mq}}
    spec:
      terminationGracePeriodSeconds: 60
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            podAffinityTerm: {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: mq}}}
      containers:
      - name: rabbitmq
        image: docker.io/library/rabbitmq:4
        imagePullPolicy: IfNotPresent
        env:
        - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        - {name: RABBITMQ_NODENAME, value: rabbit@$(POD).mq}
        - {name: RABBITMQ_USE_LONGNAME, value: "true"}
        - {name: RABBITMQ_ERLANG_COOKIE, valueFrom: {secretKeyRef: {name: mq, key: cookie}}}
        # Disables busy waiting: an idle node uses no CPU.
        - {name: RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS, value: +S 2:2 +sbwt none +sbwtdcpu none +sbwtdio none}
        ports: [{name: amqp, containerPort: 5672}, {name: epmd, containerPort: 4369}, {name: cluster, containerPort: 25672}]
        readinessProbe:
          tcpSocket: {port: amqp}
          periodSeconds: 3
        resources: {requests: {cpu: 50m, memory: 160Mi}}
        volumeMounts:
        - {name: data, mountPath: /var/lib/rabbitmq}
        - {name: config, mountPath: /etc/rabbitmq/conf.d}
      volumes:
      - {name: config, configMap: {name: mq}}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec:
      accessModes: [ReadWriteOnce]
      storageClassName: local-path
      resources: {requests: {storage: 256Mi}}
