//! The target equals the source, whatever the source contains and whatever changes between the
//! passes.

use crate::support::compare::assert_equal;
use crate::support::pair::Pair;
use crate::support::random::Random;
use crate::support::tree::Tree;

#[test]
fn random_trees_are_copied_completely_after_every_change() {
    for seed in 0..3 {
        let pair = Pair::new();
        let mut random = Random::new(seed);
        let mut tree = Tree::new(&pair.source);
        tree.grow(&mut random, 60);
        // Existing data on the target must be removed.
        Tree::new(&pair.target).grow(&mut random, 10);
        for round in 0..3 {
            let context = format!("seed {seed}, round {round}, {}", tree.describe_size());
            if round < 2 {
                pair.live()
                    .unwrap_or_else(|fault| panic!("{context}: {fault:?}"));
                assert_equal(&pair.source, &pair.target, &context);
            } else {
                let outcome = pair
                    .last()
                    .unwrap_or_else(|fault| panic!("{context}: {fault:?}"));
                assert_eq!(outcome.blocks_repaired, 0, "{context}");
                assert_equal(&pair.source, &pair.target, &context);
            }
            tree.change(&mut random, 25);
        }
    }
}
