//! Killed movers, and copies that continue afterwards.

use std::fs;
use std::time::Duration;

use kubectl_stateful::mover::event::Event;
use kubectl_stateful::mover::request::{Extent, PassKind};

use crate::support::compare::assert_equal;
use crate::support::pair::Pair;
use crate::support::random::Random;
use crate::support::tree::Tree;

#[test]
fn movers_killed_at_any_moment_leave_a_target_that_the_next_pass_repairs() {
    let seed = 21;
    let mut random = Random::new(seed);
    let mut pair = Pair::new();
    let mut tree = Tree::new(&pair.source);
    tree.grow(&mut random, 60);
    pair.bytes_per_second = Some(20_000_000);
    for round in 0..6 {
        let pass = if random.once_in(3) {
            PassKind::Final
        } else {
            PassKind::Live
        };
        let (mut receiver, mut sender) = pair.start("send", pass, Extent::Unverified);
        std::thread::sleep(Duration::from_millis(random.next() % 250));
        let survivor = if random.once_in(2) {
            sender.kill();
            receiver.end()
        } else {
            receiver.kill();
            sender.end()
        };
        // The other mover must report the failure, unless it had finished.
        let ended = matches!(
            survivor,
            Some(Event::Failed { .. } | Event::Done(_) | Event::Received { .. })
        );
        assert!(ended, "seed {seed}, round {round}: {survivor:?}");
        tree.change(&mut random, 6);
    }
    pair.bytes_per_second = None;
    let last = pair.last().unwrap();
    assert_eq!(last.blocks_repaired, 0);
    assert_equal(&pair.source, &pair.target, &format!("seed {seed}"));
}

#[test]
fn a_block_that_changed_back_after_a_killed_pass_is_sent_again() {
    let mut pair = Pair::new();
    let path = pair.source.join("table");
    let before = Random::new(22).bytes(4_000_000);
    fs::write(&path, &before).unwrap();
    pair.live().unwrap();
    fs::write(&path, Random::new(23).bytes(4_000_000)).unwrap();
    let (receiver, mut sender) = pair.start_slow_copy("table");
    sender.kill();
    drop((sender, receiver));
    // The index has these hashes, but the killed pass already sent other blocks to the target.
    fs::write(&path, &before).unwrap();
    let live = pair.live().unwrap();
    assert!(
        live.bytes_sent > 0,
        "the killed pass had sent nothing: {live:?}"
    );
    assert_equal(&pair.source, &pair.target, "changed back");
    assert_eq!(pair.last().unwrap().blocks_repaired, 0);
}
