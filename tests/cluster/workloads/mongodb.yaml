# A replica set of MongoDB with a key file: kubectl apply -n NAMESPACE -f mongodb.yaml
# As in many manifests, mongo-0 initiates a replica set whenever its volume is empty, and nothing adds a later member.
apiVersion: v1
kind: Service
metadata: {name: mongo, labels: {app: mongo}}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: mongo}
  ports: [{name: mongodb, port: 27017}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: mongo, labels: {app: mongo}}
data:
  start.sh: |
    set -eu
    (umask 077 && echo bm90IGEgc2VjcmV0 >/tmp/key)
    if [ "$HOSTNAME" = mongo-0 ] && [ ! -e /data/db/WiredTiger ]; then
      until "$(command -v mongosh || command -v mongo)" --quiet admin /scripts/initiate.js; do sleep 2; done &
    fi
    exec mongod --replSet shop --keyFile /tmp/key --bind_ip_all --wiredTigerCacheSizeGB 0.25 --oplogSize 64 --quiet \
      --setParameter diagnosticDataCollectionEnabled=false --setParameter shutdownTimeoutMillisForSignaledShutdown=3000
  initiate.js: |
    if (!db.isMaster().setName && !rs.initiate({_id: "shop", members: [{_id: 0, host: "mongo-0.mongo:27017"}]}).ok) quit(1);
    while (!db.isMaster().ismaster) sleep(200);
    if (!db.isMaster().setName) quit(1);
    try { db.createUser({user: "root", pwd: "not-a-secret", roles: ["root"]}); } catch (error) { print(error); }
    db.auth("root", "not-a-secret");
    for (var host of ["mongo-1.mongo:27017", "mongo-2.mongo:27017"]) {
      if (!rs.conf().members.some(member => member.host === host) && !rs.add(host).ok) quit(1);
    }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: mongo, labels: {app: mongo}}
spec:
  serviceName: mongo
  replicas: 3
  selector: {matchLabels: {app: mongo}}
  template:
    metadata: {labels: {app: mongo}}
    spec:
      securityContext: {fsGroup: 999}
      topologySpreadConstraints:
      - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway, labelSelector: {matchLabels: {app: mongo}}}
      containers:
      - name: mongodb
        image: docker.io/library/mongo:8.0
        imagePullPolicy: IfNotPresent
        command: [bash, /scripts/start.sh]
        env:
        - {name: MONGO_INITDB_ROOT_USERNAME, value: root}
        - {name: MONGO_INITDB_ROOT_PASSWORD, value: not-a-secret}
        ports: [{name: mongodb, containerPort: 27017}]
        readinessProbe: {tcpSocket: {port: mongodb}, periodSeconds: 2}
        volumeMounts:
        - {name: data, mountPath: /data/db}
        - {name: scripts, mountPath: /scripts}
      volumes: [{name: scripts, configMap: {name: mongo}}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], storageClassName: local-path, resources: {requests: {storage: 2Gi}}}
