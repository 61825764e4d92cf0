//! Draws a state for each member, and the jobs to try. The scenes and the live tests each produce
//! these states in their own way.

use fastrand::Rng;

/// The overrides that accept a risk. None of them says that a run may hang.
const OVERRIDES: &str = "--allow data-loss,downtime,redundancy,unknown-role,split-brain,node-off";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    Ready,
    Unready,
    Crashing,
    /// Its node is cordoned, and its pod was deleted.
    Pending,
    /// Its pod was deleted, and admission refuses the next one.
    Missing,
    OnDeadNode,
    TerminatingOnDeadNode,
    Fenced,
    /// `replicas` was lowered after the other members had got their states.
    OutOfRange,
    /// A scale-up has added it, and admission refuses its pod.
    NeverCreated,
    /// A scale-up has added it, and its pod gets no node.
    NeverScheduled,
}

#[derive(Debug)]
pub(crate) struct Case {
    pub(crate) policy: &'static str,
    /// The number of members that have worked. Those after them have never run.
    pub(crate) members: usize,
    /// By ordinal.
    pub(crate) states: Vec<State>,
    pub(crate) jobs: Vec<String>,
}

impl Case {
    /// A case for a StatefulSet that has had this many working members.
    pub(crate) fn draw(random: &mut Rng, set: &str, members: usize) -> Self {
        let troubles = [
            State::Unready,
            State::Crashing,
            State::Pending,
            State::Missing,
            State::OnDeadNode,
            State::TerminatingOnDeadNode,
            State::Fenced,
        ];
        // With more troubles, nearly all jobs are refused.
        let mut states = vec![State::Ready; members];
        for _ in 0..random.choice([0, 1, 1, 1, 2, 2]).unwrap() {
            states[random.usize(..members)] = random.choice(troubles).unwrap();
        }
        match random.u8(..6) {
            0 => states[members - 1] = State::OutOfRange,
            added @ (1 | 2) => {
                for _ in 0..added {
                    let failures = [State::NeverCreated, State::NeverScheduled];
                    states.push(random.choice(failures).unwrap());
                }
            }
            _ => {}
        }

        let replicas = states
            .iter()
            .filter(|one| **one != State::OutOfRange)
            .count();
        let mut jobs = vec![
            format!("scale-down {set} --replicas {}", random.usize(1..replicas)),
            format!("scale-down {set} --by 1"),
            format!("scale-up {set} --by 1"),
            format!("restart {set}"),
            format!("rebuild {set}"),
        ];
        for verb in ["rebuild", "migrate", "restart"] {
            jobs.push(format!("{verb} {set}-{}", random.usize(..members)));
        }
        for job in &mut jobs {
            if random.u8(..4) > 0 {
                *job = format!("{job} {OVERRIDES}");
            }
        }
        Self {
            policy: random.choice(["OrderedReady", "Parallel"]).unwrap(),
            members,
            states,
            jobs,
        }
    }
}
