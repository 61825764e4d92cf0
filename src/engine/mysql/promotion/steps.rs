//! The steps of a switchover.

use super::Switchover;
use super::check::check;
use super::semi_sync_settings::{self, Switches};
use crate::engine::mysql::group;
use crate::engine::mysql::probe::change;
use crate::engine::mysql::probed_pod::ProbedPod;
use crate::engine::mysql::server::Server;
use crate::engine::script::change_argv;
use crate::engine::{FailedPrimary, MemberServer, Promotion};
use crate::plan::{
    AppliedWhen, Check, Effect, HELPER_INPUT, Limit, Objection, ObjectionKind, Process, Reversal, Step, Undo, When,
};

/// Limit of a command that changes roles.
const COMMAND_LIMIT: Limit = Limit::seconds(60);

/// Limit for a replica to connect to its new source.
const FOLLOW_LIMIT: Limit = Limit::seconds(120);

/// How long Group Replication waits for running transactions, in seconds.
const GROUP_SECONDS: u32 = 30;

fn step(effect: Effect, applied_when: AppliedWhen, ensures: Vec<Check>, undo: Undo, limit: Limit) -> Step {
    Step { when: When::Always, requires: Vec::new(), effect, applied_when, ensures, undo, limit }
}

fn name(place: &MemberServer) -> &str {
    &place.pod.name
}

fn primary(place: &MemberServer) -> Check {
    check("primary", &[("pod", name(place))], format!("{} is the primary", name(place)))
}

pub(super) fn fenced(pod: &str) -> Check {
    check("fenced", &[("pod", pod)], format!("{pod} is read-only"))
}

fn follows(place: &MemberServer, leader: &MemberServer) -> Check {
    let about = [("pod", name(place)), ("primary", name(leader))];
    check("follows", &about, format!("{} replicates from {}", name(place), name(leader)))
}

fn confirmed(place: &MemberServer, count: u32) -> Check {
    let words = format!("{count} or more replicas acknowledge commits of {}", name(place));
    check("confirmed", &[("pod", name(place))], words)
}

/// Returns host and port of the candidate, for its future replicas.
fn address_of<'c>(switchover: &'c Switchover<'_>) -> (&'c str, &'c str) {
    let host = switchover.promoting.candidate.host.as_deref().unwrap_or_default();
    (host, switchover.candidate.variable("port").unwrap_or("3306"))
}

/// The old primary tests the candidate's replication credentials before anything is changed.
pub(super) fn rehearse(switchover: &Switchover<'_>) -> Step {
    let (from, to) = (switchover.from, &switchover.promoting.candidate);
    let (host, port) = address_of(switchover);
    let effect = Effect::Pipe {
        from: to.process(change(include_str!("account.sh"), &[])),
        into: from.process(change(include_str!("test-connection.sh"), &[host, port])),
        words: format!("check that {} can connect to {} as its replica", name(from), name(to)),
    };
    step(
        effect,
        AppliedWhen::Idempotent,
        Vec::new(),
        Undo::NotNeeded { why: "it only tests the connection".to_owned() },
        COMMAND_LIMIT,
    )
}

/// Makes the primary read-only.
pub(super) fn fence(switchover: &Switchover<'_>) -> Step {
    let from = switchover.from;
    let words = format!("make {} read-only and disconnect its clients", name(from));
    let back = from.command(format!("make {} writable again", name(from)), change(include_str!("unfence.sh"), &[]));
    step(
        from.command(words, change(include_str!("fence.sh"), &[])),
        AppliedWhen::Idempotent,
        vec![fenced(name(from))],
        Undo::by(back, AppliedWhen::Idempotent, vec![primary(from)]),
        COMMAND_LIMIT,
    )
}

/// The candidate applies all transactions of the primary.
pub(super) fn catch_up(switchover: &Switchover<'_>) -> Step {
    let (from, to) = (switchover.from, &switchover.promoting.candidate);
    let effect = Effect::Pipe {
        from: from.process(change(include_str!("executed-gtids.sh"), &[])),
        into: to.process(change(include_str!("catch-up.sh"), &[])),
        words: format!("wait for {} to apply all transactions of {}", name(to), name(from)),
    };
    step(
        effect,
        AppliedWhen::Idempotent,
        Vec::new(),
        Undo::NotNeeded { why: "waiting changes nothing".to_owned() },
        COMMAND_LIMIT,
    )
}

/// Enables semi-synchronous replication on the candidate, as on the primary. It has no own commits yet that would block.
pub(super) fn wait(switchover: &Switchover<'_>) -> Option<Step> {
    let to = &switchover.promoting.candidate;
    let switch = semi_sync_settings::of_candidate(switchover)?;
    let set = |is_on| change(include_str!("set-variables.sh"), &semi_sync_settings::arguments(&[(switch.name, is_on)]));
    let words = format!("enable semi-synchronous replication on {}, as on {}", name(to), name(switchover.from));
    let back = to.command(format!("disable semi-synchronous replication on {}", name(to)), set(false));
    let waits =
        check("waits", &[("pod", name(to))], format!("semi-synchronous replication is enabled on {}", name(to)));
    let undo = Undo::by(back, AppliedWhen::Idempotent, Vec::new());
    Some(step(to.command(words, set(true)), AppliedWhen::Idempotent, vec![waits], undo, COMMAND_LIMIT))
}

/// The old primary replicates from the candidate, which is still read-only: a restart now cannot create a second primary.
pub(super) fn demote(switchover: &Switchover<'_>) -> Step {
    let (from, to) = (switchover.from, &switchover.promoting.candidate);
    let (host, port) = address_of(switchover);
    let after = semi_sync_settings::of_old_primary(switchover);
    let before: Switches = after.iter().map(|(name, is_on)| (*name, !is_on)).collect();
    let effect = Effect::Pipe {
        from: credentials(to),
        into: from.process(change(include_str!("demote.sh"), &demote_arguments(host, port, &after))),
        words: format!("make {} replicate from {}{}", name(from), name(to), semi_sync_settings::words(&after)),
    };
    let words = format!("stop replication on {}{}", name(from), semi_sync_settings::words(&before));
    let back = from.command(words, change(include_str!("reset-replica.sh"), &semi_sync_settings::arguments(&before)));
    let undo = Undo::by(back, AppliedWhen::Idempotent, Vec::new());
    let confirms =
        || check("confirms", &[("pod", name(from))], format!("{} acknowledges received transactions", name(from)));
    let ensures =
        [follows(from, to)].into_iter().chain(semi_sync_settings::count(switchover).map(|_| confirms())).collect();
    step(effect, AppliedWhen::Idempotent, ensures, undo, FOLLOW_LIMIT)
}

/// Builds the arguments of `turn.sh`.
fn demote_arguments<'t>(host: &'t str, port: &'t str, switches: &[(&'static str, bool)]) -> Vec<&'t str> {
    [host, port].into_iter().chain(semi_sync_settings::arguments(switches)).collect()
}

/// The candidate becomes writable.
pub(super) fn promote(switchover: &Switchover<'_>) -> Step {
    let (from, to) = (switchover.from, &switchover.promoting.candidate);
    let effect = to.command(format!("promote {}", name(to)), change(include_str!("promote.sh"), &[]));
    let stay = Reversal {
        effect: to.command(format!("keep {} as a replica", name(to)), change(include_str!("cancel-promotion.sh"), &[])),
        applied_when: AppliedWhen::Idempotent,
        ensures: vec![follows(to, from)],
    };
    let why = format!("switch back with `kubectl stateful promote --to {}`", name(from));
    let undo = Undo::PointOfNoReturn { by: Box::new(stay), why };
    let step = step(effect, AppliedWhen::Observed(primary(to)), vec![primary(to)], undo, COMMAND_LIMIT);
    Step { requires: vec![fenced(name(from))], ..step }
}

/// The other replicas replicate from the new primary.
pub(super) fn after(switchover: &Switchover<'_>) -> Vec<Step> {
    let to = &switchover.promoting.candidate;
    let mut steps: Vec<Step> =
        switchover.siblings.iter().map(|(place, _)| follow(place, to, &switchover.candidate)).collect();
    if let Some(last) = steps.last_mut() {
        last.ensures.push(follows(switchover.from, to));
        last.ensures.extend(semi_sync_settings::count(switchover).map(|count| confirmed(to, count)));
    }
    steps
}

/// A replica changes its source. It keeps its replication credentials.
pub(super) fn follow(place: &MemberServer, to: &MemberServer, server: &Server) -> Step {
    let words = format!("make {} replicate from {}", name(place), name(to));
    let (host, port) = (to.host.as_deref().unwrap_or_default(), server.variable("port").unwrap_or("3306"));
    step(
        place.command(words, change(include_str!("change-source.sh"), &[host, port])),
        AppliedWhen::Idempotent,
        vec![follows(place, to)],
        Undo::NotNeeded { why: "replicas always replicate from the current primary".to_owned() },
        FOLLOW_LIMIT,
    )
}

/// The candidate becomes writable in a failover, once it has all transactions that any remaining member has.
pub(super) fn promote_without_primary(to: &MemberServer, from: &str) -> Step {
    let stay = Reversal {
        effect: to.command(format!("keep {} as a replica", name(to)), change(include_str!("cancel-promotion.sh"), &[])),
        applied_when: AppliedWhen::Idempotent,
        ensures: vec![fenced(name(to))],
    };
    let about = [("pod", name(to)), ("from", from)];
    let words = format!(
        "{} has applied all received transactions, no replica is ahead of it, and none is connected to {from}",
        name(to)
    );
    let why = format!("transactions that exist only on {from} are lost, and {from} stays read-only");
    Step {
        requires: vec![check("received", &about, words)],
        ..step(
            to.command(format!("promote {}", name(to)), change(include_str!("promote.sh"), &[])),
            AppliedWhen::Observed(primary(to)),
            vec![primary(to)],
            Undo::PointOfNoReturn { by: Box::new(stay), why },
            FOLLOW_LIMIT,
        )
    }
}

/// Builds the command of the helper pod that configures a failed primary to start read-only.
pub(super) fn start_read_only(family: &Server) -> Vec<String> {
    let text =
        if family.is_mariadb() { include_str!("start-read-only-mariadb.sh") } else { include_str!("start-read-only.sh") };
    change_argv(text, &[HELPER_INPUT])
}

/// Builds the command that prints the replication credentials and connection options of a replica.
pub(super) fn credentials(replica: &MemberServer) -> Process {
    replica.process(change(include_str!("credentials.sh"), &[]))
}

/// Builds the command that prints the credentials that `keep.sh` saved.
pub(super) fn saved_credentials(place: &MemberServer) -> Process {
    place.process(change(include_str!("read-saved-credentials.sh"), &[]))
}

/// Saves the replication credentials of the only replica: its promotion deletes them, and no other member has them.
pub(super) fn save_credentials(to: &MemberServer, from: &str) -> Step {
    let effect = Effect::Pipe {
        from: credentials(to),
        into: to.process(change(include_str!("save-credentials.sh"), &[])),
        words: format!("save the replication credentials of {} for {from}", name(to)),
    };
    let undo = Undo::by(delete_saved_effect(to), AppliedWhen::Idempotent, Vec::new());
    step(effect, AppliedWhen::Idempotent, Vec::new(), undo, COMMAND_LIMIT)
}

/// Deletes the saved replication credentials after the failed primary has rejoined.
pub(super) fn delete_saved_credentials(to: &MemberServer) -> Step {
    let undo = Undo::NotNeeded { why: "the credentials are no longer needed".to_owned() };
    step(delete_saved_effect(to), AppliedWhen::Idempotent, Vec::new(), undo, COMMAND_LIMIT)
}

fn delete_saved_effect(to: &MemberServer) -> Effect {
    let words = format!("delete the saved replication credentials on {}", name(to));
    to.command(words, change(include_str!("delete-saved-credentials.sh"), &[]))
}

/// The failed primary replicates from the new one once its pod runs again. With unreplicated transactions it is left alone.
pub(super) fn rejoin(failed: &FailedPrimary, connects: Process, to: &MemberServer, server: &Server) -> Step {
    let from = failed.pod.as_str();
    let about = [("pod", from), ("primary", name(to))];
    let contained = check("contained", &about, format!("{from} has no transactions that {} does not have", name(to)));
    let words = format!("{from} replicates from {}, or stays read-only because of unreplicated transactions", name(to));
    let rejoined = check("rejoined", &about, words);
    let (host, port) = (to.host.as_deref().unwrap_or_default(), server.variable("port").unwrap_or("3306"));
    let switches = semi_sync_settings::of_failed_primary(server);
    let effect = Effect::PipeToNewPod {
        from: connects,
        member: failed.pod.clone(),
        container: failed.container.clone(),
        words: format!("make {from} replicate from {}{}", name(to), semi_sync_settings::words(&switches)),
        argv: change(include_str!("demote.sh"), &demote_arguments(host, port, &switches)),
    };
    Step {
        when: When::UnlessApplied,
        requires: vec![fenced(from), contained],
        effect,
        applied_when: AppliedWhen::Observed(rejoined.clone()),
        ensures: vec![rejoined],
        undo: Undo::NotNeeded { why: "replicas always replicate from the current primary".to_owned() },
        limit: FOLLOW_LIMIT,
    }
}

/// Builds the command that prints what the helper pod needs to know.
pub(super) fn describe(place: &MemberServer) -> Process {
    place.process(change(include_str!("describe.sh"), &[]))
}

/// Group Replication changes its primary itself.
pub(super) fn of_group(switchover: &Switchover<'_>) -> Promotion {
    let (from, to) = (switchover.from, &switchover.promoting.candidate);
    let probed = switchover.subjects.iter().find(|one| one.name() == name(to));
    let objections = probed.map(|subject| unfit(&switchover.subjects, subject)).unwrap_or_default();
    let uuids = (switchover.primary.uuid(), switchover.candidate.uuid());
    let (Some(old), Some(new)) = uuids else {
        return Promotion::none("a member has no server_uuid", "the group identifies its members by UUID", None);
    };
    let choose = |place: &MemberServer, uuid: &str| {
        let words = format!("make {} the primary of the group", name(place));
        place.command(words, change(include_str!("set-group-primary.sh"), &[uuid, &GROUP_SECONDS.to_string()]))
    };
    let undo = Undo::by(choose(from, old), AppliedWhen::Observed(primary(from)), vec![primary(from)]);
    let lead = step(choose(to, new), AppliedWhen::Observed(primary(to)), vec![primary(to)], undo, FOLLOW_LIMIT);
    Promotion {
        objections,
        summary: "no data loss; the group changes its primary itself after running transactions have ended".to_owned(),
        promote: vec![lead],
        ..Promotion::default()
    }
}

fn unfit(probed_pods: &[ProbedPod<'_>], candidate: &ProbedPod<'_>) -> Vec<Objection> {
    let online = candidate.server.as_ref().is_ok_and(|server| server.own_row().is_some_and(group::is_online));
    let offline = (!online).then(|| {
        let measured = format!("{} is not online in its group", candidate.name());
        Objection::new("notOnline", ObjectionKind::Transient, measured, "only an online member can become the primary")
    });
    let quorum = group::objections(probed_pods, candidate).into_iter().next().map(|objection| {
        let why = objection.why.value().cloned().unwrap_or_else(|| "the state of the group is unknown".to_owned());
        Objection::new("quorum", ObjectionKind::Transient, why, "all members must be online during a switchover")
    });
    offline.into_iter().chain(quorum).collect()
}
