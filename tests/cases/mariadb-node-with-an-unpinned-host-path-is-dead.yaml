# the node of a single server died, and its hand-made PV is a hostPath without node affinity
# constructed
# A person would say: the data is on node-1 only; on any other node the pod starts with an empty database
# cause: node-not-ready node/node-1
# shows: hostPath directory
# shows: WITHOUT ITS DATA
# never: which replaces db-0
apiVersion: v1
kind: List
items:
- {"apiVersion":"kubectl-stateful.io/v1","kind":"SnapshotInfo","metadata":{"name":"info"},"takenAt":"2026-12-01T03:00:00Z","probes":[]}
- {"apiVersion":"apps/v1","kind":"StatefulSet","metadata":{"name":"db","namespace":"shop","uid":"uid-db","creationTimestamp":"2026-10-01T00:00:00Z","generation":1},"spec":{"replicas":1,"serviceName":"db","selector":{"matchLabels":{"app":"db"}},"template":{"metadata":{"labels":{"app":"db"}},"spec":{"containers":[{"name":"db","image":"mariadb:11.4","volumeMounts":[{"name":"data","mountPath":"/var/lib/mysql"}]}]}},"volumeClaimTemplates":[{"metadata":{"name":"data"},"spec":{"accessModes":["ReadWriteOnce"],"storageClassName":"manual","resources":{"requests":{"storage":"5Gi"}}}}]},"status":{"observedGeneration":1,"replicas":1,"updatedReplicas":1,"currentRevision":"db-1","updateRevision":"db-1"}}
- {"apiVersion":"v1","kind":"Service","metadata":{"name":"db","namespace":"shop","uid":"uid-db","creationTimestamp":"2026-10-01T00:00:00Z"},"spec":{"clusterIP":"None","selector":{"app":"db"},"ports":[{"port":3306}]}}
- {"apiVersion":"v1","kind":"Pod","metadata":{"name":"db-0","namespace":"shop","uid":"uid-db-0","creationTimestamp":"2026-10-01T00:00:00Z","labels":{"app":"db","controller-revision-hash":"db-1"},"ownerReferences":[{"apiVersion":"apps/v1","kind":"StatefulSet","name":"db","uid":"uid-db","controller":true}]},"spec":{"containers":[{"name":"db","image":"mariadb:11.4","volumeMounts":[{"name":"data","mountPath":"/var/lib/mysql"}]}],"nodeName":"node-1","volumes":[{"name":"data","persistentVolumeClaim":{"claimName":"data-db-0"}}]},"status":{"phase":"Running","conditions":[{"type":"Ready","status":"False","lastTransitionTime":"2026-12-01T02:50:00Z"}],"containerStatuses":[{"name":"db","ready":true,"restartCount":0,"state":{"running":{"startedAt":"2026-10-01T00:00:00Z"}}}]}}
- {"apiVersion":"v1","kind":"PersistentVolumeClaim","metadata":{"name":"data-db-0","namespace":"shop","uid":"uid-data-db-0","creationTimestamp":"2026-10-01T00:00:00Z","labels":{"app":"db"}},"spec":{"accessModes":["ReadWriteOnce"],"storageClassName":"manual","resources":{"requests":{"storage":"5Gi"}},"volumeName":"db"},"status":{"phase":"Bound","capacity":{"storage":"5Gi"}}}
- {"apiVersion":"v1","kind":"PersistentVolume","metadata":{"name":"db","uid":"uid-pv","creationTimestamp":"2026-10-01T00:00:00Z"},"spec":{"accessModes":["ReadWriteOnce"],"capacity":{"storage":"5Gi"},"storageClassName":"manual","persistentVolumeReclaimPolicy":"Retain","hostPath":{"path":"/srv/db"},"claimRef":{"namespace":"shop","name":"data-db-0","uid":"uid-data-db-0"}},"status":{"phase":"Bound"}}
- {"apiVersion":"v1","kind":"Node","metadata":{"name":"node-1","uid":"uid-node-1","labels":{"kubernetes.io/hostname":"node-1"}},"spec":{"taints":[{"key":"node.kubernetes.io/unreachable","effect":"NoSchedule"}]},"status":{"conditions":[{"type":"Ready","status":"Unknown","lastTransitionTime":"2026-12-01T02:50:00Z"}]}}
- {"apiVersion":"v1","kind":"Node","metadata":{"name":"node-2","uid":"uid-node-2","labels":{"kubernetes.io/hostname":"node-2"}},"spec":{},"status":{"conditions":[{"type":"Ready","status":"True","lastTransitionTime":"2026-10-01T00:00:00Z"}]}}
