//! The selection of fault cases.

use super::Fault;

/// The faults that apply to requests and to commands.
pub(crate) const FAULTS: [Fault; 4] = [
    Fault::Refused,
    Fault::AnswerLost,
    Fault::KilledBefore,
    Fault::KilledAfter,
];

/// The number of the request, the fault, and whether the run is undone afterwards (or resumed).
pub(crate) type Case = (u32, Fault, bool);

/// Returns the number of all cases, and a selection. There is a case for each request, each fault,
/// and both `resume` and `undo`. The selection has about `sample` cases; with
/// `KUBECTL_STATEFUL_CASES=2/5` it has every fifth case from the second on, so 1/5 to 5/5 are all.
pub(crate) fn cases(requests: u32, faults: &[Fault], sample: usize) -> (usize, Vec<Case>) {
    let of = |at| {
        faults
            .iter()
            .flat_map(move |fault| [false, true].map(|back| (at, *fault, back)))
    };
    let all: Vec<Case> = (1..=requests).flat_map(of).collect();
    let (part, parts) = match std::env::var("KUBECTL_STATEFUL_CASES") {
        Ok(wanted) => {
            let (part, parts) = wanted
                .split_once('/')
                .expect("KUBECTL_STATEFUL_CASES=PART/PARTS");
            (
                part.parse().expect("a number"),
                parts.parse().expect("a number"),
            )
        }
        // With an odd step, the selection has every fault, and both `resume` and `undo`.
        Err(_) => (1, (all.len() / sample) | 1),
    };
    assert!((1..=parts).contains(&part), "part {part} of {parts}");
    let chosen: Vec<Case> = all.iter().copied().skip(part - 1).step_by(parts).collect();
    assert!(!chosen.is_empty(), "no case for {requests} requests");
    (all.len(), chosen)
}
