//! Findings specific to MySQL and MariaDB.

use super::channel::Channel;
use super::clients::RECORD_EMPTY_TRANSACTIONS;
use super::completeness::{missing_history, skipped};
use super::history::Gtids;
use super::probed_pod::{ProbedPod, ProbedPods, source};
use super::semi_sync;
use super::server::Server;
use super::topology::{main_channel, role};
use crate::engine_api::RepairCall;
use crate::model::{Call, Code, Command, Finding, Pod, PodName, Request, Role, Severity};

/// More errant transactions than this were not made by a start script.
const MAX_EMPTY_TRANSACTIONS: u64 = 100;

/// Returns the findings of servers that use asynchronous or semi-synchronous replication.
pub(super) fn replication_findings(
    probed_pods: &ProbedPods<'_>,
    primary: Option<&Server>,
) -> Vec<Finding> {
    let circular = circular_replication(probed_pods);
    let pod_findings = |(probed, server): (&ProbedPod<'_>, &Server)| {
        let pod = probed.pod.name();
        let role = role(probed_pods, server);
        let replica = matches!(role, Role::Replica | Role::StandbyLeader);
        let detached_from = primary.filter(|_| role == Role::Detached);
        let primary = primary.filter(|_| replica);
        let found = [
            primary.and_then(|primary| errant_replica(&pod, probed_pods, primary, server)),
            incomplete_replica(&pod, probed_pods, primary, server),
            detached_from.and_then(|primary| diverged_without_source(&pod, primary, server)),
            main_channel(probed_pods, server).and_then(|channel| replication_broken(&pod, channel)),
            main_channel(probed_pods, server)
                .and_then(|channel| replay_delayed(&pod, channel.delay_seconds)),
            (replica && server.is_writable && circular.is_none()).then(|| writable_replica(&pod)),
            (!replica).then(|| semi_sync_off(&pod, server)).flatten(),
        ];
        found.into_iter().flatten()
    };
    let behind = primary.and_then(|primary| primary_behind(probed_pods, primary));
    let found = probed_pods
        .responding()
        .flat_map(pod_findings)
        .chain(behind)
        .chain(circular.clone());
    found.chain(server_findings(probed_pods)).collect()
}

/// A primary that was restored or has started empty. It lacks its own transactions, or most of
/// those of a replica.
fn primary_behind(probed_pods: &ProbedPods<'_>, primary: &Server) -> Option<Finding> {
    let pod = pod_of(probed_pods, primary)?;
    let own = primary.executed_gtids()?;
    probed_pods.responding().find_map(|(probed, replica)| {
        let channel = main_channel(probed_pods, replica)?;
        let extra = replica.executed_gtids()?.difference(&own)?;
        let foreign = extra.clone().without_origin(primary.uuid(), primary.id);
        // A replica that receives can seem ahead because it was probed later.
        let has_lost_own =
            foreign != extra && !channel.is_receiving() && channel.receiver_error.is_some();
        (has_lost_own || foreign.without_origin(replica.uuid(), replica.id).count() > own.count())
            .then(|| {
                let predicate = "is the primary with older data than its replica";
                let evidence = format!("{} also has {extra}", probed.name());
                Finding::new(Severity::Critical, Code::PrimaryBehind, pod, predicate)
                    .evidence(evidence)
            })
    })
}

/// Servers that replicate from each other, so that the writable one has the role of a replica.
fn circular_replication(probed_pods: &ProbedPods<'_>) -> Option<Finding> {
    let has_source = |probed: &ProbedPod<'_>| {
        let mut channels = probed.server.iter().flat_map(|server| &server.channels);
        channels.any(|channel| channel.is_receiving() && source(probed_pods, channel).is_some())
    };
    let (writable, _) = probed_pods
        .responding()
        .find(|(_, server)| server.is_writable && probed_pods.iter().all(has_source))?;
    let predicate = "accepts writes, but every member replicates from another one";
    Some(
        Finding::new(Severity::Warning, Code::NoPrimary, writable.pod, predicate)
            .why(
                "with circular replication, this program does not know which member is the primary",
            )
            .option(
                "if that is intended, make sure that only one member is writable",
                None,
            ),
    )
}

/// Returns the findings that do not depend on the kind of replication.
pub(super) fn server_findings(probed_pods: &ProbedPods<'_>) -> Vec<Finding> {
    let duplicates = probed_pods.responding().filter_map(|(probed, server)| {
        let other = probed_pods
            .responding()
            .find(|(one, other)| one.name() < probed.name() && other.id == server.id)?;
        (!server.is_galera()).then(|| {
            Finding::new(
                Severity::Warning,
                Code::ServerIdShared,
                probed.pod,
                format!("has the same server_id as {}", other.0.name()),
            )
            .evidence(server.id)
            .why("a replica skips transactions that carry its own server_id")
        })
    });
    duplicates.collect()
}

/// Returns the errant transactions of a replica. The primary's transactions are excluded: it was
/// probed earlier, so the replica may be ahead.
pub(super) fn errant_transactions(primary: &Server, replica: &Server) -> Option<Gtids> {
    let extra = replica
        .executed_gtids()?
        .difference(&primary.executed_gtids()?)?;
    let both = [
        Some(extra.without_origin(primary.uuid(), primary.id)),
        replica.own_missing_from(primary),
    ];
    both.into_iter().flatten().find(|gtids| !gtids.is_empty())
}

/// While writes go on, a replica that has skipped transactions cannot be told from one that has not
/// reached them yet.
fn incomplete_replica(
    pod: &PodName,
    probed_pods: &ProbedPods<'_>,
    primary: Option<&Server>,
    replica: &Server,
) -> Option<Finding> {
    let finding =
        |severity, predicate| Finding::new(severity, Code::ReplicaIncomplete, pod, predicate);
    if let Some(gtids) = skipped(probed_pods, replica) {
        let why = "a replica skips those with its own server_id; it is no copy of the data, and \
                   cannot be promoted";
        return Some(
            finding(Severity::Critical, "has skipped transactions")
                .evidence(gtids)
                .why(why),
        );
    }
    let gtids = missing_history(primary?, replica)?;
    let why = "it is still catching up, or has skipped them because they have its own server_id";
    Some(
        finding(
            Severity::Warning,
            "lacks transactions of an earlier primary",
        )
        .evidence(gtids)
        .why(why),
    )
}

fn pod_of<'a>(probed_pods: &ProbedPods<'a>, server: &Server) -> Option<&'a Pod> {
    let mut responding = probed_pods.responding();
    let (probed, _) = responding.find(|(_, one)| std::ptr::eq(*one, server))?;
    Some(probed.pod)
}

fn errant_replica(
    pod: &PodName,
    probed_pods: &ProbedPods<'_>,
    primary: &Server,
    replica: &Server,
) -> Option<Finding> {
    let gtids = errant_transactions(primary, replica)?;
    let finding = Finding::new(
        Severity::Warning,
        Code::ErrantTransactions,
        pod,
        "has errant transactions that the primary does not have",
    )
    .evidence(&gtids)
    .why("promoting this replica would replicate them to all others");

    let meta = &pod_of(probed_pods, primary)?.meta;
    let Some(repair) = empty_transactions(&gtids) else {
        return Some(finding);
    };
    let record = Call::Line(repair.line(&meta.name, &meta.namespace));
    let rebuild = Command::plugin(&meta.namespace, Request::Rebuild(pod.clone()));
    Some(
        finding
            .option(
                "if its binary log shows that they are harmless, such as accounts made by its \
                 start script, record them as empty",
                Command::from(record),
            )
            .option(
                "otherwise apply what you need on the primary, then re-clone it",
                rebuild,
            ),
    )
}

/// The repair that commits an empty transaction for each GTID. A re-clone is no cure if the start
/// script of each new replica makes such transactions.
fn empty_transactions(gtids: &Gtids) -> Option<RepairCall> {
    let (source, first, last) = gtids.as_one_range()?;
    if last - first >= MAX_EMPTY_TRANSACTIONS {
        return None;
    }
    let arguments = [source, &first.to_string(), &last.to_string()];
    RECORD_EMPTY_TRANSACTIONS.call(&arguments).ok()
}

/// A detached server, such as a failed primary after a failover, cannot replicate if it has errant
/// transactions.
fn diverged_without_source(pod: &PodName, primary: &Server, server: &Server) -> Option<Finding> {
    let gtids = server
        .difference(primary)
        .filter(|gtids| !gtids.is_empty())?;
    let number = match gtids.count() {
        None => "transactions".to_owned(),
        Some(1) => "1 transaction".to_owned(),
        Some(number) => format!("{number} transactions"),
    };
    Some(
        Finding::new(
            Severity::Warning,
            Code::ErrantTransactions,
            pod,
            format!("does not replicate and has {number} that the primary does not have"),
        )
        .evidence(gtids)
        .why("it cannot rejoin: it must be re-cloned, which discards these transactions"),
    )
}

fn replication_broken(pod: &PodName, channel: &Channel) -> Option<Finding> {
    let error = channel
        .applier_error
        .as_ref()
        .filter(|_| !channel.is_applying())?;
    Some(
        Finding::new(
            Severity::Critical,
            Code::ReplicationBroken,
            pod,
            "stopped applying transactions",
        )
        .evidence(error)
        .why("the lag keeps growing, and its data may differ from the primary's"),
    )
}

fn replay_delayed(pod: &PodName, seconds: u64) -> Option<Finding> {
    (seconds > 0).then(|| {
        Finding::new(
            Severity::Note,
            Code::ReplayDelayed,
            pod,
            format!("applies transactions with a configured delay of {seconds}s"),
        )
        .why("the delay is intentional; the replica must catch up before it can be promoted")
    })
}

fn writable_replica(pod: &PodName) -> Finding {
    Finding::new(
        Severity::Warning,
        Code::ReplicaWritable,
        pod,
        "is a writable replica",
    )
    .evidence("read_only is off")
    .why("clients that write to it make its data differ from the primary's")
}

/// Semi-synchronous replication that fell back to asynchronous. Replicas are skipped: they may have
/// it enabled for a later promotion, and have no replicas of their own.
fn semi_sync_off(pod: &PodName, server: &Server) -> Option<Finding> {
    let fell_back = !semi_sync::is_source_active(server)?;
    (semi_sync::is_on(semi_sync::source_flag(server)) && fell_back).then(|| {
        Finding::new(
            Severity::Warning,
            Code::SemiSyncOff,
            pod,
            "fell back from semi-synchronous to asynchronous replication",
        )
        .why(
            "commits are acknowledged before any replica has them, and are lost if this server \
             fails",
        )
    })
}
