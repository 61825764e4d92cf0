# Three servers with dynamic reconfiguration:
apiVersion: v1
kind: Service
metadata: {name: zk, labels: {app: zk}}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # servers find each other before they are ready
  selector: {app: zk}
  ports: [{name: client, port: 2181}, {name: follower, port: 2888}, {name: election, port: 3888}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: zk, labels: {app: zk}}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: zk}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: zk, labels: {app: zk}}
spec:
  serviceName: zk
  # A single server is not ready: it needs a quorum.
  podManagementPolicy: Parallel
  replicas: 3
  selector: {matchLabels: {app: zk}}
  template:
    metadata: {labels: {app: zk}}
    spec:
      terminationGracePeriodSeconds: 10
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            podAffinityTerm: {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: zk}}}
      containers:
      - name: zookeeper
        image: docker.io/library/zookeeper:3
        imagePullPolicy: IfNotPresent
        # The server ID is the ordinal plus 1. A server that is elected before its DNS name exists may never connect to the others.
        command: [bash, -c, 'until getent hosts $HOSTNAME.zk; do sleep 1; done; ZOO_MY_ID=$((${HOSTNAME##*-} + 1)) exec docker-entrypoint.sh']
        env:
        - {name: JVMFLAGS, value: -Xmx96m -XX:TieredStopAtLevel=1 -Dsun.net.inetaddr.negative.ttl=0}
        - name: ZOO_SERVERS
          value: server.1=zk-0.zk:2888:3888;2181 server.2=zk-1.zk:2888:3888;2181 server.3=zk-2.zk:2888:3888;2181
        # Allows reconfiguration without authentication, for tests only.
        - {name: ZOO_CFG_EXTRA, value: reconfigEnabled=true skipACL=yes quorumListenOnAllIPs=true}
        # Long timeouts for a busy machine.
        - {name: ZOO_INIT_LIMIT, value: "20"}
        - {name: ZOO_SYNC_LIMIT, value: "10"}
        ports: [{name: client, containerPort: 2181}, {name: follower, containerPort: 2888}, {name: election, containerPort: 3888}]
        # Each check starts a process, so it is frequent only until the first success. It must not restart the server.
        # `ruok` succeeds even without a quorum.
        startupProbe:
          exec: &serves {command: [bash, -c, 'exec 3<>/dev/tcp/127.0.0.1/2181 && printf srvr >&3 && grep -q ^Mode <&3']}
          periodSeconds: 3
          timeoutSeconds: 3
          failureThreshold: 1000
        readinessProbe:
          exec: *serves
          periodSeconds: 10
          timeoutSeconds: 3
        resources: {requests: {cpu: 50m, memory: 160Mi}}
        volumeMounts:
        - {name: data, mountPath: /data}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec:
      accessModes: [ReadWriteOnce]
      storageClassName: local-path
      resources: {requests: {storage: 256Mi}}
