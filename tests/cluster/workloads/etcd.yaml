# Three members: kubectl apply -n NAMESPACE -f etcd.yaml
apiVersion: v1
kind: Service
metadata: {name: etcd, labels: {app: etcd}}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # members find each other before they are ready
  selector: {app: etcd}
  ports: [{name: client, port: 2379}, {name: peer, port: 2380}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: etcd, labels: {app: etcd}}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: etcd}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: etcd, labels: {app: etcd}}
spec:
  serviceName: etcd
  # A single member is not ready: it needs a quorum.
  podManagementPolicy: Parallel
  replicas: 3
  selector: {matchLabels: {app: etcd}}
  template:
    metadata: {labels: {app: etcd}}
    spec:
      terminationGracePeriodSeconds: 10
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            podAffinityTerm: {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: etcd}}}
      containers:
      - name: etcd
        image: quay.io/coreos/etcd:3
        imagePullPolicy: IfNotPresent
        env:
        - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        - {name: ETCDCTL_ENDPOINTS, value: $(POD).etcd:2379}
        command:
        - /usr/local/bin/etcd
        - --name=$(POD)
        - --data-dir=/data/etcd
        - --listen-client-urls=http://0.0.0.0:2379
        - --listen-peer-urls=http://0.0.0.0:2380
        - --advertise-client-urls=http://$(POD).etcd:2379
        - --initial-advertise-peer-urls=http://$(POD).etcd:2380
        - --initial-cluster=etcd-0=http://etcd-0.etcd:2380,etcd-1=http://etcd-1.etcd:2380,etcd-2=http://etcd-2.etcd:2380
        - --initial-cluster-token=shop
        - --initial-cluster-state=new
        # Prevents elections on a busy machine.
        - --heartbeat-interval=500
        - --election-timeout=5000
        ports: [{name: client, containerPort: 2379}, {name: peer, containerPort: 2380}]
        readinessProbe:
          httpGet: {port: client, path: /health}
          periodSeconds: 2
          timeoutSeconds: 3
        resources: {requests: {cpu: 50m, memory: 64Mi}}
        volumeMounts:
        - {name: data, mountPath: /data}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec:
      accessModes: [ReadWriteOnce]
      storageClassName: local-path
      resources: {requests: {storage: 256Mi}}
