apiVersion: v2
name: postgres
description: The PostgreSQL of tests/cluster/workloads, for tests of StatefulSets that are managed by Helm
version: 1.0.0
