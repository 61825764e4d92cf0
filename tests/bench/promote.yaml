# Additional workloads for the benchmark: servers managed by repmgr, and a client.
apiVersion: v1
kind: Pod
metadata: {name: repmgr, labels: {app: repmgr}}
spec:
  terminationGracePeriodSeconds: 0
  containers:
  - name: repmgr
    image: docker.io/local/repmgr:5
    imagePullPolicy: IfNotPresent
    env: [{name: POSTGRES_PASSWORD, valueFrom: {secretKeyRef: {name: db, key: superuser}}}]
    ports: [{containerPort: 5432}, {containerPort: 5433}, {containerPort: 5434}]
    readinessProbe: {exec: {command: [test, -e, /var/lib/postgresql/data/ready]}, periodSeconds: 1}
---
apiVersion: v1
kind: Service
metadata: {name: repmgr, labels: {app: repmgr}}
spec: {clusterIP: None, selector: {app: repmgr}}
---
# The image of Patroni, because it has Python and a driver.
apiVersion: v1
kind: Pod
metadata: {name: client, labels: {app: client}}
spec:
  terminationGracePeriodSeconds: 0
  containers:
  - name: client
    image: docker.io/local/patroni:4
    imagePullPolicy: IfNotPresent
    command: [sleep, infinity]
    env: [{name: PGPASSWORD, valueFrom: {secretKeyRef: {name: db, key: superuser}}}]
    volumeMounts: [{name: scripts, mountPath: /scripts}]
  volumes:
  - {name: scripts, configMap: {name: client}}
