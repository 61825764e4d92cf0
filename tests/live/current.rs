//! Tests of other modules, with the newest versions that can be had.

use crate::support::{load_image, replace_image, use_image};
use crate::{etcd, exchange, kafka, mysql, promote, rabbitmq, recovery, redis};

#[test]
fn postgresql_18_is_switched_over() {
    use_image("postgres:17", "postgres:18");
    promote::a_switchover_there_and_back_loses_no_acknowledged_write();
}

#[test]
fn postgresql_18_is_exchanged_restarted_failed_over_and_rebuilt() {
    use_image("postgres:17", "postgres:18");
    exchange::postgres_on_local_volumes();
}

#[test]
fn postgresql_19_is_exchanged_restarted_failed_over_and_rebuilt() {
    load_image("postgres-next:19");
    replace_image("postgres:17", "postgres:19");
    exchange::postgres_on_local_volumes();
}

#[test]
fn redis_8() {
    use_image("redis:7", "redis:8");
    redis::switchovers_migration_and_scale_down_of_redis_lose_no_data();
}

#[test]
fn mariadb_11() {
    use_image("mariadb:10.11", "mariadb:11.8");
    mysql::switchovers_and_scale_down_of_mariadb_lose_no_data();
}

#[test]
fn galera_of_mariadb_11_is_recovered() {
    use_image("mariadb:10.11", "mariadb:11.8");
    recovery::all_members_of_galera_stop();
}

#[test]
fn etcd_3_5() {
    use_image("etcd:3", "etcd:3.5");
    etcd::etcd_members_are_migrated_removed_and_added_again();
}

#[test]
fn etcd_3_5_is_recovered() {
    use_image("etcd:3", "etcd:3.5");
    recovery::etcd_with_tls_loses_two_nodes_and_the_last_pod();
}

#[test]
fn kafka_4() {
    use_image("kafka:3", "kafka:4");
    kafka::kafka_brokers_are_migrated_drained_and_added_again();
}

#[test]
fn rabbitmq_4_3() {
    use_image("rabbitmq:4", "rabbitmq:4.3");
    rabbitmq::rabbitmq_nodes_are_migrated_drained_and_added_again();
}
