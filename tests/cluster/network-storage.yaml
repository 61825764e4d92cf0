apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata: {name: network.kubectl-stateful.test}
spec:
  attachRequired: true
  fsGroupPolicy: File
  volumeLifecycleModes: [Persistent]
  nodeAllocatableUpdatePeriodSeconds: 10 # the minimum
---
# Accessible from every node.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: network}
provisioner: network.kubectl-stateful.test
volumeBindingMode: WaitForFirstConsumer
reclaimPolicy: Delete
allowVolumeExpansion: true
---
# The same, with a file system that has the size of the volume.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: network-sized}
provisioner: network.kubectl-stateful.test
parameters: {sized: "true"}
volumeBindingMode: WaitForFirstConsumer
reclaimPolicy: Delete
allowVolumeExpansion: true
---
# Accessible only from the zone of its first pod, like the disks of most clouds.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: network-zonal}
provisioner: network.kubectl-stateful.test
parameters: {topology: zone}
volumeBindingMode: WaitForFirstConsumer
reclaimPolicy: Delete
