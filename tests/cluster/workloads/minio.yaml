# A pool of four servers of MinIO: kubectl apply -n NAMESPACE -f minio.yaml
apiVersion: v1
kind: Service
metadata: {name: minio, labels: {app: minio}}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: minio}
  ports: [{name: api, port: 9000}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: minio, labels: {app: minio}}
spec:
  serviceName: minio
  podManagementPolicy: Parallel
  replicas: 4
  selector: {matchLabels: {app: minio}}
  template:
    metadata: {labels: {app: minio}}
    spec:
      containers:
      - name: minio
        image: docker.io/minio/minio:2025
        imagePullPolicy: IfNotPresent
        args: [server, "http://minio-{0...3}.minio.$(NAMESPACE).svc.cluster.local/data"]
        env:
        - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
        - {name: MINIO_ROOT_USER, value: root}
        - {name: MINIO_ROOT_PASSWORD, value: not-a-secret}
        - {name: MINIO_CI_CD, value: "1"} # accepts a directory of the root disk as a drive
        ports: [{name: api, containerPort: 9000}]
        readinessProbe: {httpGet: {port: api, path: /minio/health/ready}, periodSeconds: 2}
        volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], storageClassName: local-path, resources: {requests: {storage: 1Gi}}}
