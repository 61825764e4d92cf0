//! The repairs that findings print, on servers with damaged files.

use std::collections::BTreeMap;

use crate::image;
use crate::node::{Container, Node};

fn damage_and_repair(image: &'static str, script: &str) {
    let table = include_str!("../../src/analyze/findings/repairs.yaml");
    let mut environment = vec!["PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin".to_owned()];
    for (name, line) in serde_saphyr::from_str::<BTreeMap<String, String>>(table).unwrap() {
        let line = line
            .replace("{data}", "/data")
            .replace("{limit}", "max_connections=200");
        environment.push(format!("REPAIR_{}={line}", name.replace('-', "_")));
    }

    let node = Node::new(&["10.0.0.10 db-0".to_owned()]);
    let container = Container {
        image: &image::root(image),
        environment: &environment,
        volume: ("db-0", "/data"),
        command: &["sleep", "1d"].map(str::to_owned),
    };
    let pod = node.pod("db-0", "10.0.0.10", &container);
    pod.sh(&[include_str!("repairs/common.sh"), script].concat());
}

#[test]
fn postgres_starts_after_each_printed_repair() {
    damage_and_repair("postgres:17", include_str!("repairs/postgres.sh"));
}

#[test]
fn mariadb_starts_after_each_printed_repair() {
    damage_and_repair("mariadb:10.11", include_str!("repairs/mariadb.sh"));
}

#[test]
fn redis_starts_after_each_printed_repair() {
    damage_and_repair("redis:7", include_str!("repairs/redis.sh"));
}

#[test]
fn mongodb_starts_after_each_printed_repair() {
    damage_and_repair("mongodb:4.2", include_str!("repairs/mongodb.sh"));
}
