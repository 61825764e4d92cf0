# Four servers of RethinkDB: kubectl apply -n NAMESPACE -f rethinkdb.yaml
apiVersion: v1
kind: Service
metadata: {name: rethink, labels: {app: rethink}}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: rethink}
  ports: [{name: driver, port: 28015}, {name: cluster, port: 29015}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: rethink, labels: {app: rethink}}
spec:
  serviceName: rethink
  replicas: 4
  selector: {matchLabels: {app: rethink}}
  template:
    metadata: {labels: {app: rethink}}
    spec:
      containers:
      - name: rethinkdb
        image: docker.io/local/rethinkdb:supplied
        imagePullPolicy: IfNotPresent
        command:
        - bash
        - -c
        # A server does not start with a peer whose name does not resolve.
        - >-
          for peer in rethink-{0,1,2}; do [ $peer != $HOSTNAME ] && getent hosts $peer.rethink && set -- "$@" --join $peer.rethink; done;
          exec rethinkdb --directory /data/rethinkdb --bind all --no-http-admin --no-update-check --cache-size 64 --cores 1
          --server-name ${HOSTNAME//-/_} "$@"
        ports: [{name: driver, containerPort: 28015}, {name: cluster, containerPort: 29015}]
        readinessProbe: {tcpSocket: {port: driver}, periodSeconds: 2}
        volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], storageClassName: local-path, resources: {requests: {storage: 1Gi}}}
