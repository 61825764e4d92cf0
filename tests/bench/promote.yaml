# Servers managed by repmgr.
apiVersion: v1
kind: Pod
metadata: {name: repmgr, labels: {app: repmgr}}
spec:
  terminationGracePeriodSeconds: 0
  containers:
  - name: repmgr
    image: docker.io/local/repmgr:5
    imagePullPolicy: IfNotPresent
    env: [{name: POSTGRES_PASSWORD, value: not-a-secret}]
    ports: [{containerPort: 5432}, {containerPort: 5433}, {containerPort: 5434}]
    readinessProbe: {exec: {command: [test, -e, /var/lib/postgresql/data/ready]}, periodSeconds: 1}
