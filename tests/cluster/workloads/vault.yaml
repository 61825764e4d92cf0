# Vault with integrated storage: kubectl apply -n NAMESPACE -f vault.yaml. It must be initialised, and unsealed after every start.
apiVersion: v1
kind: Service
metadata: {name: vault, labels: {app: vault}}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: vault}
  ports: [{name: api, port: 8200}, {name: cluster, port: 8201}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: vault, labels: {app: vault}}
data:
  server.hcl: |
    disable_mlock = true
    listener "tcp" {
      address = "0.0.0.0:8200"
      tls_disable = true
    }
    storage "raft" {
      path = "/vault/data"
      retry_join { leader_api_addr = "http://vault-0.vault:8200" }
      retry_join { leader_api_addr = "http://vault-1.vault:8200" }
    }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: vault, labels: {app: vault}}
spec:
  serviceName: vault
  podManagementPolicy: Parallel
  replicas: 3
  selector: {matchLabels: {app: vault}}
  template:
    metadata: {labels: {app: vault}}
    spec:
      securityContext: {fsGroup: 1000}
      containers:
      - name: vault
        image: docker.io/hashicorp/vault:2
        imagePullPolicy: IfNotPresent
        # In place of an auto-unseal, which needs a service of a cloud: the key and a token are in the Secret `keys`, once it exists.
        command:
        - sh
        - -c
        - |
          (until [ -s /keys/key ] && cp /keys/token ~/.vault-token && vault operator unseal "$(cat /keys/key)" && vault status; do sleep 3; done) >/dev/null &
          exec vault server -config /config/server.hcl
        env:
        - {name: VAULT_RAFT_NODE_ID, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        - {name: VAULT_ADDR, value: "http://127.0.0.1:8200"}
        - {name: VAULT_API_ADDR, value: "http://$(VAULT_RAFT_NODE_ID).vault:8200"}
        - {name: VAULT_CLUSTER_ADDR, value: "https://$(VAULT_RAFT_NODE_ID).vault:8201"}
        ports: [{name: api, containerPort: 8200}, {name: cluster, containerPort: 8201}]
        readinessProbe: {httpGet: {port: api, path: "/v1/sys/health?standbyok=true"}, periodSeconds: 2}
        volumeMounts:
        - {name: data, mountPath: /vault/data}
        - {name: config, mountPath: /config}
        - {name: keys, mountPath: /keys}
      volumes:
      - {name: config, configMap: {name: vault}}
      - {name: keys, secret: {secretName: keys, optional: true}}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], storageClassName: local-path, resources: {requests: {storage: 1Gi}}}
