# It has restarted as its own replica.
case $(replication_info) in *role:slave*) expect_ok REPLICAOF NO ONE ;; esac
