# Roles for kubectl stateful. They grant nothing until you bind them: see docs/rbac.md. `scripts/docs` generates their rules.
---
# status, history and exec; for a RoleBinding. Not read-only: pods/exec gives full access to the databases.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: kubectl-stateful-inspect
rules:
  - apiGroups: [""]
    resources: [pods/exec]
    verbs: [create, get]
  - apiGroups: [""]
    resources: [pods/log]
    verbs: [get]
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list]
  - apiGroups: [""]
    resources: [configmaps, events, persistentvolumeclaims, services]
    verbs: [list]
  - apiGroups: ["apps"]
    resources: [controllerrevisions, deployments, statefulsets]
    verbs: [list]
  - apiGroups: ["autoscaling"]
    resources: [horizontalpodautoscalers]
    verbs: [list]
  - apiGroups: ["batch"]
    resources: [cronjobs, jobs]
    verbs: [list]
  - apiGroups: ["discovery.k8s.io"]
    resources: [endpointslices]
    verbs: [list]
  - apiGroups: ["networking.k8s.io"]
    resources: [networkpolicies]
    verbs: [list]
  - apiGroups: ["policy"]
    resources: [poddisruptionbudgets]
    verbs: [list]
---
# Changes inside one namespace; for a RoleBinding. It can create pods, and so use every Secret and service account there.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: kubectl-stateful-operate
rules:
  - apiGroups: [""]
    resources: [pods/eviction]
    verbs: [create]
  - apiGroups: [""]
    resources: [configmaps, persistentvolumeclaims, pods]
    verbs: [create, delete, get, list, patch]
  - apiGroups: [""]
    resources: [pods/exec]
    verbs: [create, get]
  - apiGroups: [""]
    resources: [services]
    verbs: [create, get, list, patch]
  - apiGroups: [""]
    resources: [events]
    verbs: [create, list]
  - apiGroups: [""]
    resources: [pods/log]
    verbs: [get]
  - apiGroups: [""]
    resources: [limitranges, resourcequotas]
    verbs: [list]
  - apiGroups: [""]
    resources: [pods/resize]
    verbs: [patch]
  - apiGroups: ["apps"]
    resources: [statefulsets]
    verbs: [create, delete, get, list, patch]
  - apiGroups: ["apps"]
    resources: [controllerrevisions]
    verbs: [get, list, patch]
  - apiGroups: ["apps"]
    resources: [statefulsets/scale]
    verbs: [get, patch]
  - apiGroups: ["apps"]
    resources: [daemonsets, deployments, replicasets]
    verbs: [list]
  - apiGroups: ["autoscaling"]
    resources: [horizontalpodautoscalers]
    verbs: [list]
  - apiGroups: ["batch"]
    resources: [cronjobs, jobs]
    verbs: [list]
  - apiGroups: ["coordination.k8s.io"]
    resources: [leases]
    verbs: [create, get, patch]
  - apiGroups: ["discovery.k8s.io"]
    resources: [endpointslices]
    verbs: [list]
  - apiGroups: ["networking.k8s.io"]
    resources: [networkpolicies]
    verbs: [get, list, patch]
  - apiGroups: ["policy"]
    resources: [poddisruptionbudgets]
    verbs: [get, list, patch]
  - apiGroups: ["snapshot.storage.k8s.io"]
    resources: [volumesnapshots]
    verbs: [create, list]
---
# The remaining roles reach beyond the namespace, and need a ClusterRoleBinding.
#
# Zones, and the nodes of volumes. It shows every node and PV, with the PVC names and volume attributes of all namespaces.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: kubectl-stateful-inspect-cluster
rules:
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get, list]
  - apiGroups: [""]
    resources: [persistentvolumes]
    verbs: [list]
  - apiGroups: ["snapshot.storage.k8s.io"]
    resources: [volumesnapshotclasses]
    verbs: [list]
  - apiGroups: ["storage.k8s.io"]
    resources: [csinodes, storageclasses, volumeattachments]
    verbs: [list]
---
# Room on a node, and the pods of a node that is down. It shows every Lease and pod, with commands and literal variables.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: kubectl-stateful-inspect-all-pods
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [list]
  - apiGroups: ["coordination.k8s.io"]
    resources: [leases]
    verbs: [list]
---
# drain, migrate and rebuild. It can cordon, label and taint every node, and so evict the pods of all namespaces.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: kubectl-stateful-operate-nodes
rules:
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get, list, patch]
  - apiGroups: [""]
    resources: [persistentvolumes]
    verbs: [list]
  - apiGroups: ["snapshot.storage.k8s.io"]
    resources: [volumesnapshotclasses]
    verbs: [list]
  - apiGroups: ["storage.k8s.io"]
    resources: [csinodes, storageclasses, volumeattachments]
    verbs: [list]
---
# Exchanging, replacing and fencing volumes. It can rebind every PV, and so read or erase the data of all namespaces.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: kubectl-stateful-operate-volumes
rules:
  - apiGroups: [""]
    resources: [persistentvolumes]
    verbs: [delete, get, list, patch]
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get, list]
  - apiGroups: ["snapshot.storage.k8s.io"]
    resources: [volumesnapshotclasses]
    verbs: [list]
  - apiGroups: ["storage.k8s.io"]
    resources: [csinodes, storageclasses, volumeattachments]
    verbs: [list]
---
# How full the volumes are; for a ClusterRoleBinding. It allows commands in every pod of the cluster.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: kubectl-stateful-volume-usage
rules:
  - apiGroups: [""]
    resources: [nodes/proxy]
    verbs: [get]
