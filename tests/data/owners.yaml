# StatefulSets as operators, charts and delivery tools write them: names, labels, annotations and owners after their sources.
# None of them was taken from a cluster, and what nobody looks at is left out.
apiVersion: v1
kind: List
items:
- apiVersion: apps/v1
  kind: StatefulSet
  metadata:
    name: acid-minimal
    labels:
      application: spilo
      cluster-name: acid-minimal
      team: acid
- apiVersion: apps/v1
  kind: StatefulSet
  metadata:
    name: acid-owned
    labels:
      application: spilo
      cluster-name: acid-owned
      team: acid
    ownerReferences:
    - {apiVersion: acid.zalan.do/v1, kind: postgresql, name: acid-owned, uid: o1, controller: true}
- apiVersion: apps/v1
  kind: StatefulSet
  metadata:
    name: hippo-instance1-4kfx
    labels:
      postgres-operator.crunchydata.com/cluster: hippo
      postgres-operator.crunchydata.com/data: postgres
      postgres-operator.crunchydata.com/instance: hippo-instance1-4kfx
      postgres-operator.crunchydata.com/instance-set: instance1
    ownerReferences:
    - {apiVersion: postgres-operator.crunchydata.com/v1beta1, kind: PostgresCluster, name: hippo, uid: o1, controller: true}
- apiVersion: apps/v1
  kind: StatefulSet
  metadata:
    name: main-dc1-r1-sts
    labels:
      app.kubernetes.io/created-by: cass-operator
      app.kubernetes.io/instance: cassandra-main
      app.kubernetes.io/managed-by: cass-operator
      app.kubernetes.io/name: cassandra
      cassandra.datastax.com/cluster: main
      cassandra.datastax.com/datacenter: dc1
      cassandra.datastax.com/rack: r1
    ownerReferences:
    - {apiVersion: cassandra.datastax.com/v1beta1, kind: CassandraDatacenter, name: dc1, uid: o1, controller: true}
- apiVersion: apps/v1
  kind: StatefulSet
  metadata:
    name: logs-es-data
    labels:
      common.k8s.elastic.co/type: elasticsearch
      elasticsearch.k8s.elastic.co/cluster-name: logs
      elasticsearch.k8s.elastic.co/statefulset-name: logs-es-data
    ownerReferences:
    - {apiVersion: elasticsearch.k8s.elastic.co/v1, kind: Elasticsearch, name: logs, uid: o1, controller: true}
- apiVersion: apps/v1
  kind: StatefulSet
  metadata:
    name: orders
    labels:
      tier: mysql
      app.kubernetes.io/component: database
      app.kubernetes.io/created-by: mysql-operator
      app.kubernetes.io/managed-by: mysql-operator
      mysql.oracle.com/cluster: orders
      mysql.oracle.com/instance-type: group-member
    ownerReferences:
    - {apiVersion: mysql.oracle.com/v2, kind: InnoDBCluster, name: orders, uid: o1, controller: true}
- apiVersion: apps/v1
  kind: StatefulSet
  metadata:
    name: moco-stock
    labels:
      app.kubernetes.io/created-by: moco
      app.kubernetes.io/instance: stock
      app.kubernetes.io/name: mysql
    ownerReferences:
    - {apiVersion: moco.cybozu.com/v1beta2, kind: MySQLCluster, name: stock, uid: o1, controller: true}
- apiVersion: apps/v1
  kind: StatefulSet
  metadata:
    name: wallet
    labels:
      app.kubernetes.io/instance: wallet
      app.kubernetes.io/name: mariadb
    ownerReferences:
    - {apiVersion: k8s.mariadb.com/v1alpha1, kind: MariaDB, name: wallet, uid: o1, controller: true}
- apiVersion: apps/v1
  kind: StatefulSet
  metadata:
    name: events-server
    labels:
      app.kubernetes.io/component: rabbitmq
      app.kubernetes.io/name: events
      app.kubernetes.io/part-of: rabbitmq
    ownerReferences:
    - {apiVersion: rabbitmq.com/v1beta1, kind: RabbitmqCluster, name: events, uid: o1, controller: true}
- apiVersion: apps/v1
  kind: StatefulSet
  metadata:
    name: ledger
    labels:
      app.kubernetes.io/component: database
      app.kubernetes.io/instance: ledger
      app.kubernetes.io/name: cockroachdb
    ownerReferences:
    - {apiVersion: crdb.cockroachlabs.com/v1alpha1, kind: CrdbCluster, name: ledger, uid: o1, controller: true}
- apiVersion: apps/v1
  kind: StatefulSet
  metadata:
    name: metrics
    ownerReferences:
    - {apiVersion: example.com/v1, kind: Widget, name: metrics, uid: o1, controller: true}
- apiVersion: apps/v1
  kind: StatefulSet
  metadata:
    name: prometheus-k8s
    ownerReferences:
    - {apiVersion: monitoring.coreos.com/v1, kind: Prometheus, name: k8s, uid: o2, controller: true}
- apiVersion: apps/v1
  kind: StatefulSet
  metadata:
    name: stolon-keeper
  spec:
    template:
      metadata:
        labels: {component: stolon-keeper, stolon-cluster: kube-stolon}
- apiVersion: apps/v1
  kind: StatefulSet
  metadata:
    name: pg-postgresql-read
    labels:
      app.kubernetes.io/component: read
      app.kubernetes.io/instance: pg
      app.kubernetes.io/managed-by: Helm
      app.kubernetes.io/name: postgresql
      helm.sh/chart: postgresql-16.7.4
    annotations:
      meta.helm.sh/release-name: pg
      meta.helm.sh/release-namespace: shop
- apiVersion: apps/v1
  kind: StatefulSet
  metadata:
    name: cache-redis-node
    labels:
      app.kubernetes.io/component: node
      app.kubernetes.io/instance: cache
      app.kubernetes.io/managed-by: Helm
      app.kubernetes.io/name: redis
      helm.sh/chart: redis-21.1.3
    annotations:
      meta.helm.sh/release-name: cache
      meta.helm.sh/release-namespace: shop
- apiVersion: apps/v1
  kind: StatefulSet
  metadata:
    name: yb-tserver
    labels:
      app.kubernetes.io/managed-by: Helm
      app: yb-tserver
      chart: yugabyte
      component: yugabytedb
      heritage: Helm
      release: yb
    annotations:
      meta.helm.sh/release-name: yb
      meta.helm.sh/release-namespace: shop
- apiVersion: apps/v1
  kind: StatefulSet
  metadata:
    name: own-chart
    labels:
      app.kubernetes.io/managed-by: Helm
      helm.sh/chart: own-chart-0.1.0
    annotations:
      meta.helm.sh/release-name: own
      meta.helm.sh/release-namespace: shop
- apiVersion: apps/v1
  kind: StatefulSet
  metadata:
    name: rendered
    labels:
      app: search-master
      chart: elasticsearch
      heritage: Helm
      release: search
- apiVersion: apps/v1
  kind: StatefulSet
  metadata:
    name: by-argo
    labels:
      app.kubernetes.io/instance: shop
      app.kubernetes.io/managed-by: Helm
    annotations:
      argocd.argoproj.io/tracking-id: shop:apps/StatefulSet:shop/by-argo
- apiVersion: apps/v1
  kind: StatefulSet
  metadata:
    name: by-argo-label
    labels:
      argocd.argoproj.io/instance: shop
- apiVersion: apps/v1
  kind: StatefulSet
  metadata:
    name: by-kustomize
    labels:
      kustomize.toolkit.fluxcd.io/name: apps
      kustomize.toolkit.fluxcd.io/namespace: flux-system
- apiVersion: apps/v1
  kind: StatefulSet
  metadata:
    name: by-helmrelease
    labels:
      app.kubernetes.io/managed-by: Helm
      helm.toolkit.fluxcd.io/name: db
      helm.toolkit.fluxcd.io/namespace: shop
    annotations:
      meta.helm.sh/release-name: db
      meta.helm.sh/release-namespace: shop
- apiVersion: apps/v1
  kind: StatefulSet
  metadata:
    name: copied-along
    annotations:
      argocd.argoproj.io/tracking-id: shop:example.com/Database:shop/copied-along
- apiVersion: apps/v1
  kind: StatefulSet
  metadata:
    name: by-hand
    labels:
      app: db
