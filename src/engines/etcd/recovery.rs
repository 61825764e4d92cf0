//! etcd without a majority, and members on new volumes.
//!
//! Its images have no shell, so a helper pod runs the server itself, until that has logged that the
//! data directory is ready. With data, the member's own pod then ignores every `--initial-*` option
//! of its template.

use super::client::{self, FORCE_NEW_CLUSTER, READ_POSITION, UPDATE_PEER_URL};
use super::topology::{member_list, read_pods};
use crate::engine_api::recovery::numbers;
use crate::engine_api::voting_group::is_majority;
use crate::engine_api::{DataPlace, HelperTask, ProbeAnswers, Recovery, Start, Survivor};
use crate::model::{ContainerSpec, Objection, PodName, Rule};

/// A position is the index of the last entry that a member knows to be committed. A forced cluster
/// discards later ones.
pub(super) struct Etcd;

impl Recovery for Etcd {
    fn can_elect(&self, answers: &ProbeAnswers<'_>) -> bool {
        let probed_pods = read_pods(answers.pods, answers.outputs);
        let listed = member_list(&probed_pods)
            .map(|members| members.iter().filter(|one| !one.is_learner).count());
        is_majority(
            probed_pods.servers().count(),
            listed.unwrap_or(answers.pods.len()),
        )
    }

    fn position(&self, answers: &ProbeAnswers<'_>, pod: &PodName) -> Option<String> {
        let probed_pods = read_pods(answers.pods, answers.outputs);
        Some(format!(
            "index {}",
            probed_pods.answer_of(pod.as_str()).ok()?.raft_applied_index
        ))
    }

    fn reader(&self, member: &PodName, place: &DataPlace<'_>) -> Result<HelperTask, Objection> {
        let [data, log] = directories(place.container)?;
        Ok(HelperTask::reading(
            member,
            READ_POSITION.with(&[data, log, member.as_str()]),
        ))
    }

    /// The line is `newRaft ID [peers: [], term: 2, commit: 17, applied: 0, lastindex: 17,
    /// lastterm: 2]`.
    fn parse_report(&self, report: &str) -> Option<String> {
        Some(format!(
            "index {}",
            numbers(report.split_once("commit: ")?.1.split(',').next()?)?[0]
        ))
    }

    fn discards(&self) -> Option<&'static str> {
        Some("an entry that it does not know to be committed")
    }

    fn includes(&self, one: &str, other: &str) -> bool {
        numbers(one)
            .zip(numbers(other))
            .is_some_and(|(one, other)| one >= other)
    }

    fn bootstrap(
        &self,
        newest: &Survivor,
        _: &[&Survivor],
        place: &DataPlace<'_>,
    ) -> Result<Start, Objection> {
        let (owner, name) = (newest.owner.as_str(), newest.server.pod.name.as_str());
        let description =
            format!("remove all other members from the data of {owner} (force-new-cluster)");
        let [data, log] = directories(place.container)?;
        let force = FORCE_NEW_CLUSTER.with(&[data, log, name]);
        let update = UPDATE_PEER_URL.with(&[&client::of_container(place.container), owner, name]);
        let update = newest.server.poll(
            format!("give the member the peer URL of {name} (member update)"),
            update,
        );
        let commands = Vec::from_iter(newest.is_exchanged().then_some(update));
        Ok(Start {
            prepare: Some(HelperTask::alone(description, force)),
            commands,
            note: None,
        })
    }

    /// A removed member never returns.
    fn join(&self, _: &Survivor, _: &Survivor, _: &DataPlace<'_>) -> Option<Start> {
        None
    }
}

/// The arguments for the data directory and for that of the log. Each is empty if the helper pod
/// inherits it as a variable, or if it is the default.
pub(super) fn directories(container: &ContainerSpec) -> Result<[&str; 2], Objection> {
    let unknown = |what: &str, option: &str, variable: &str| {
        Rule::Settings
            .unknown(format!("the {what} directory of etcd is unknown"))
            .requirement("a helper pod must find it")
            .fix(format!(
                "set it with {option} or {variable} in the pod template"
            ))
    };
    let is_inherited = |variable: &str| container.env_names.iter().any(|name| name == variable);
    let data = match container.data_directory.as_deref() {
        _ if is_inherited("ETCD_DATA_DIR") => "",
        Some(path) if !path.contains('$') => path,
        // The helper pod gets the same `envFrom`.
        None if container.has_outside_settings => "",
        Some(_) | None => return Err(unknown("data", "--data-dir", "ETCD_DATA_DIR")),
    };
    let log = match container.wal_directory.as_deref() {
        Some(path) if path.contains('$') => {
            return Err(unknown("WAL", "--wal-dir", "ETCD_WAL_DIR"));
        }
        path => path.unwrap_or_default(),
    };
    Ok([data, log])
}
