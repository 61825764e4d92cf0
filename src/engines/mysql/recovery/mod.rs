//! Galera and Group Replication without a majority. Neither starts again by itself after all its
//! members have stopped.

use super::history::Gtids;
use super::operations::{
    BOOTSTRAP_GALERA, BOOTSTRAP_GROUP, JOIN_GROUP, PREPARE_GALERA, READ_GALERA, READ_GROUP,
    RENAME_RELAY_LOGS,
};
use super::server::Server;
use crate::engine_api::answer::identifier;
use crate::engine_api::{DataPlace, HelperTask, ProbeAnswers, Recovery, Start, Survivor};
use crate::model::{ContainerSpec, Objection, PodName, Workload};

/// The servers decide which kind of cluster it is. Only if none responds, the template does.
pub(super) fn recovery(
    workload: &Workload,
    answers: &ProbeAnswers<'_>,
) -> Option<&'static dyn Recovery> {
    let probed_pods = answers.parse(Server::read);
    let is = |of_server: fn(&Server) -> bool, port, word: &str| {
        let has_sign = |one: &ContainerSpec| {
            one.ports.contains(&port)
                || one.image_base().contains(word)
                || one
                    .env_names
                    .iter()
                    .any(|name| name.to_lowercase().contains(word))
        };
        match probed_pods.servers().next() {
            Some(_) => probed_pods.servers().any(of_server),
            None => workload.template.containers.iter().any(has_sign),
        }
    };
    if is(Server::is_galera, 4567, "galera") {
        Some(&Galera)
    } else if is(Server::is_group_member, 33061, "group_replication") {
        Some(&Group)
    } else {
        None
    }
}

/// A position is `UUID:SEQNO`: the history of the cluster, and the number of the last transaction.
struct Galera;

impl Galera {
    fn prepare(member: &Survivor, role: &str, place: &DataPlace<'_>) -> Option<HelperTask> {
        let description = format!(
            "let the volume of {} {role} the cluster at its next start",
            member.owner
        );
        (!member.is_running).then(|| {
            HelperTask::alone(
                description,
                PREPARE_GALERA.with(&[&[role], &place.mounts[..]].concat()),
            )
        })
    }
}

impl Recovery for Galera {
    fn position(&self, answers: &ProbeAnswers<'_>, pod: &PodName) -> Option<String> {
        let probed_pods = answers.parse(Server::read);
        let server = probed_pods.answer_of(pod.as_str()).ok()?;
        let number: u64 = server.status("wsrep_last_committed")?.parse().ok()?;
        Some(format!(
            "{}:{number}",
            identifier(server.status("wsrep_cluster_state_uuid")?)
        ))
    }

    fn reader(&self, member: &PodName, place: &DataPlace<'_>) -> Result<HelperTask, Objection> {
        Ok(HelperTask::reading(member, READ_GALERA.with(&place.mounts)))
    }

    fn includes(&self, one: &str, other: &str) -> bool {
        let parse = |position: &str| {
            let (history, number) = position.split_once(':')?;
            Some((history.to_owned(), number.parse::<u64>().ok()?))
        };
        parse(one)
            .zip(parse(other))
            .is_some_and(|(one, other)| one.0 == other.0 && one.1 >= other.1)
    }

    fn bootstrap(
        &self,
        newest: &Survivor,
        _: &[&Survivor],
        place: &DataPlace<'_>,
    ) -> Result<Start, Objection> {
        let description = format!("make {} the Primary Component (pc.bootstrap)", newest.owner);
        let command = newest
            .is_running
            .then(|| newest.server.poll(description, BOOTSTRAP_GALERA.with(&[])));
        Ok(Start {
            prepare: Self::prepare(newest, "found", place),
            commands: Vec::from_iter(command),
            note: None,
        })
    }

    fn join(&self, member: &Survivor, _: &Survivor, place: &DataPlace<'_>) -> Option<Start> {
        Some(Start {
            prepare: Self::prepare(member, "join", place),
            ..Start::default()
        })
    }
}

/// A position is the set of GTIDs that a member has executed or received. It applies the latter
/// when it starts a group.
struct Group;

impl Group {
    fn start(member: &Survivor, command: crate::plan::Effect, place: &DataPlace<'_>) -> Start {
        let names = [member.owner.as_str(), &member.server.pod.name];
        let description = format!(
            "give the relay logs of {} the name of {}",
            names[0], names[1]
        );
        let rename = RENAME_RELAY_LOGS.with(&[&names[..], &place.mounts[..]].concat());
        let prepare = member
            .is_exchanged()
            .then(|| HelperTask::alone(description, rename));
        Start {
            prepare,
            commands: vec![command],
            note: None,
        }
    }
}

impl Recovery for Group {
    fn can_elect(&self, answers: &ProbeAnswers<'_>) -> bool {
        answers
            .parse(Server::read)
            .servers()
            .any(super::group::is_electable)
    }

    fn position(&self, answers: &ProbeAnswers<'_>, pod: &PodName) -> Option<String> {
        let probed_pods = answers.parse(Server::read);
        let server = probed_pods.answer_of(pod.as_str()).ok()?;
        self.parse_report(&format!(
            "{},{}",
            server.executed_gtids()?,
            server.received_from_group.as_deref().unwrap_or_default()
        ))
    }

    fn reader(&self, member: &PodName, place: &DataPlace<'_>) -> Result<HelperTask, Objection> {
        Ok(HelperTask::reading(member, READ_GROUP.with(&place.mounts)))
    }

    /// The two sets of a report overlap.
    fn parse_report(&self, report: &str) -> Option<String> {
        let mut sets = report.split(',').map(Gtids::parse_set);
        let all = sets.try_fold(Gtids::parse_set("")?, |all, set| all.union(&set?))?;
        Some(if all.is_empty() {
            crate::engine_api::EMPTY.to_owned()
        } else {
            all.to_string()
        })
    }

    fn includes(&self, one: &str, other: &str) -> bool {
        let missing = || Gtids::parse_set(other)?.difference(&Gtids::parse_set(one)?);
        missing().is_some_and(|missing| missing.is_empty())
    }

    fn bootstrap(
        &self,
        newest: &Survivor,
        _: &[&Survivor],
        place: &DataPlace<'_>,
    ) -> Result<Start, Objection> {
        let description = format!(
            "make {} the only member of the group",
            newest.server.pod.name
        );
        Ok(Self::start(
            newest,
            newest.server.poll(description, BOOTSTRAP_GROUP.with(&[])),
            place,
        ))
    }

    fn join(&self, member: &Survivor, _: &Survivor, place: &DataPlace<'_>) -> Option<Start> {
        let description = format!("make {} join the group", member.server.pod.name);
        Some(Self::start(
            member,
            member.server.poll(description, JOIN_GROUP.with(&[])),
            place,
        ))
    }
}
