//! The tutorial of the book, as a reader types it.

use crate::support::{Namespace, eventually};
use crate::upgrades::type_block;

#[test]
fn the_tutorial_ends_with_a_new_primary_and_a_client_that_writes() {
    let root = env!("CARGO_MANIFEST_DIR");
    let page = include_str!("../../docs/tutorial.md")
        .replace(" tests/", &format!(" {root}/tests/"))
        .replace(" demo/", &format!(" {root}/demo/"));
    let namespace = &Namespace::new("tutorial");
    type_block(namespace, &page, "kubectl apply");
    type_block(namespace, &page, "promote db-1");
    assert!(type_block(namespace, &page, "history").contains("promote db-0 -> db-1"));

    let rows = || namespace.sql("db-1", "SELECT count(*) FROM written");
    let before = rows();
    eventually("a write on db-1", || {
        (rows() != before).then_some(()).ok_or(before.clone())
    });
}
