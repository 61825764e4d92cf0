apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata: {name: network, annotations: {snapshot.storage.kubernetes.io/is-default-class: "true"}}
driver: network.kubectl-stateful.test
deletionPolicy: Delete
