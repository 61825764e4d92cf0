image: docker.io/library/postgres:17
persistence:
  size: 1Gi
  storageClass: "" # the default StorageClass
resources:
  requests: {cpu: 50m, memory: 64Mi}
