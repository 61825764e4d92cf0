image: docker.io/library/postgres:17
selector: "app: db"
podManagementPolicy: ""
networkPolicy: false
persistence:
  labels: {}
  size: 1Gi
  storageClass: "" # the default StorageClass
resources:
  requests: {cpu: 50m, memory: 64Mi}
# It repeats the selector, so the pods restart if that changes.
antiAffinity: true
