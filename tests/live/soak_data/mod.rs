//! All changing commands in a random order, on installations with something that the plugin cannot
//! see. One property judges each job: every acknowledged write is on every member afterwards,
//! unless the line `data` of a plan has named the loss. A refusal must lose nothing either.
//! `make soak` runs this with new seeds.

mod client;
mod installation;
mod job;
mod unseen;
mod world;

use fastrand::Rng;

use crate::soak::seed_at;
use crate::support::proves;
use installation::{Installation, Outcome};
use job::Job;
use world::World;

const JOBS_PER_SEED: usize = 7;

fn soak(offset: u64) {
    let seed = seed_at(offset);
    let mut random = Rng::with_seed(seed);
    // All is drawn in advance, so that the series does not depend on how earlier jobs ended.
    let world = World::draw(&mut random);
    let jobs: Vec<Job> = (0..JOBS_PER_SEED).map(|_| Job::draw(&mut random)).collect();
    println!("seed {seed}: {world:?}");
    for (number, job) in (1..).zip(&jobs) {
        println!("job {number}: {job:?}");
    }
    println!("repeat it with: KUBECTL_STATEFUL_SEED={seed} tests/live/run soak_data::first_seed");

    let mut installed = None;
    for (number, job) in (1..).zip(&jobs) {
        let db = installed.get_or_insert_with(|| Installation::start(&world, seed, number));
        let outcome = db.run(job);
        proves(format!("job {number} of seed {seed}: {outcome:?}"));
        if outcome == Outcome::LostAsNamed {
            installed = None;
        }
    }
}

// One test for each cluster of `tests/live/run`.

#[test]
fn first_seed() {
    soak(0);
}

#[test]
fn second_seed() {
    soak(1);
}

#[test]
fn third_seed() {
    soak(2);
}
