//! The steps of a switchover.

use super::Switchover;
use super::check::{check, slot_names, slots};
use crate::engine::postgres::probe::{change, run};
use crate::engine::script::change_argv;
use crate::engine::{MemberServer, PromotionRequest};
use crate::plan::{AppliedWhen, Check, Effect, HELPER_INPUT, Limit, Step, Undo, When};

/// Timeout of a command that changes a setting.
const SETTING_LIMIT: Limit = Limit::seconds(60);

/// Timeout of the old primary's restart: after several restarts, the kubelet's back-off delays it by minutes.
const RETURN_LIMIT: Limit = Limit::seconds(600);

/// Timeout of the shutdown and of the promotion.
const STOP_LIMIT: Limit = Limit::seconds(120);

/// Timeout until a standby streams from a new primary: it retries every 5 s.
const FOLLOW_LIMIT: Limit = Limit::seconds(120);

/// Seconds that the candidate waits for the end of the old primary's WAL.
const END_SECONDS: u32 = 20;

/// Size of a checkpoint record without padding: a header of 24 bytes, 2 bytes for the length, 88 bytes of data. Measured on
/// PostgreSQL 15 and 17.
const CHECKPOINT_BYTES: u32 = 24 + 2 + 88;

/// Seconds that a promotion may take.
const PROMOTE_SECONDS: u32 = 60;

const TAKE_OVER: &str = include_str!("wait-for-wal-end.sql");
const PROMOTE: &str = include_str!("promote.sql");

fn step(effect: Effect, applied_when: AppliedWhen, ensures: Vec<Check>, undo: Undo, limit: Limit) -> Step {
    Step { when: When::Always, requires: Vec::new(), effect, applied_when, ensures, undo, limit }
}

/// The steps while the old primary still accepts writes.
pub(super) fn before(switchover: &Switchover<'_>, fast: bool) -> Vec<Step> {
    prepare(switchover).into_iter().chain(confirm(switchover)).chain([configure_return(switchover, fast)]).collect()
}

/// Creates the slots that the future standbys need on the candidate.
fn prepare(switchover: &Switchover<'_>) -> Option<Step> {
    create_slots(&switchover.promoting.candidate, &switchover.missing_slots())
}

/// Creates slots on a standby; they retain WAL from then on.
pub(super) fn create_slots(to: &MemberServer, names: &[String]) -> Option<Step> {
    if names.is_empty() {
        return None;
    }
    let list = names.iter().map(|name| format!("('{name}')")).collect::<Vec<_>>().join(", ");
    let create = format!(
        "SELECT pg_create_physical_replication_slot(wanted.name, true) FROM (VALUES {list}) AS wanted (name) \
         WHERE NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = wanted.name)"
    );
    let drop = format!(
        "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots JOIN (VALUES {list}) AS wanted (name) \
         ON slot_name = wanted.name WHERE NOT active"
    );
    let (there, gone) = (slots("slots-there", &to.pod.name, names), slots("slots-gone", &to.pod.name, names));
    let words = |verb: &str| format!("{verb} replication {} on {}", slot_names(names), to.pod.name);
    Some(step(
        to.command(words("create"), run(&create)),
        AppliedWhen::Observed(there.clone()),
        vec![there],
        Undo::by(to.command(words("drop"), run(&drop)), AppliedWhen::Observed(gone.clone()), vec![gone]),
        SETTING_LIMIT,
    ))
}

/// Prepares `synchronous_standby_names` of the candidate for the new roles.
fn confirm(switchover: &Switchover<'_>) -> Option<Step> {
    Some(set_rule(&switchover.promoting.candidate, &switchover.rule()?))
}

/// Sets `synchronous_standby_names` on a standby; it takes effect with its promotion.
pub(super) fn set_rule(to: &MemberServer, rule: &str) -> Step {
    let words = format!("set synchronous_standby_names = '{rule}' on {}", to.pod.name);
    let back = format!("restore synchronous_standby_names on {}", to.pod.name);
    step(
        to.command(words, change(include_str!("set-sync-standbys.sh"), &[rule])),
        AppliedWhen::Idempotent,
        Vec::new(),
        Undo::by(to.command(back, change(include_str!("restore-sync-standbys.sh"), &[])), AppliedWhen::Idempotent, Vec::new()),
        SETTING_LIMIT,
    )
}

/// Configures the primary to restart as a standby of the candidate.
fn configure_return(switchover: &Switchover<'_>, fast: bool) -> Step {
    let (from, to) = (switchover.from, &switchover.promoting.candidate);
    let show = run("SHOW primary_conninfo");
    let (host, port) = address_of(switchover);
    let (name, slot) = (switchover.name_of_old(), switchover.slot_of_old().unwrap_or_default());
    let path = if fast { "fast" } else { "safe" };
    let tell = change(include_str!("configure-standby.sh"), &[&host, &port, &name, &slot, path]);
    let effect = Effect::Pipe {
        from: to.process(show),
        into: from.process(tell),
        words: format!("configure {} to restart as a standby of {}", from.pod.name, to.pod.name),
    };
    let words = format!("configure {} as the primary, and restart it if it is a standby", from.pod.name);
    let primary = check("primary", &[("pod", &from.pod.name)], format!("{} is the primary", from.pod.name));
    let back =
        Undo::by(from.poll(words, change(include_str!("restore-primary.sh"), &[])), AppliedWhen::Idempotent, vec![primary]);
    step(effect, AppliedWhen::Idempotent, Vec::new(), back, RETURN_LIMIT)
}

/// Returns the candidate's host and port for its future standbys.
pub(super) fn address_of(switchover: &Switchover<'_>) -> (String, String) {
    let port = switchover.candidate.settings.port.clone().unwrap_or_else(|| "5432".to_owned());
    (switchover.host().unwrap_or_default(), port)
}

/// Shuts the primary down, and waits until it is back as a standby.
pub(super) fn stop(switchover: &Switchover<'_>) -> Step {
    let (from, to) = (switchover.from, &switchover.promoting.candidate);
    let started = switchover.primary.started.unwrap_or_default().to_string();
    let about = [("pod", from.pod.name.as_str()), ("candidate", to.pod.name.as_str()), ("started", started.as_str())];
    let words = format!("{} is a standby and {} has all of its WAL", from.pod.name, to.pod.name);
    let why = format!("the undo of the previous step restarts {} as the primary", from.pod.name);
    step(
        from.command(
            format!("shut down PostgreSQL on {}: its standbys receive all WAL first", from.pod.name),
            change(include_str!("stop.sh"), &[]),
        ),
        AppliedWhen::Idempotent,
        vec![check("standby-back", &about, words)],
        Undo::NotNeeded { why },
        RETURN_LIMIT,
    )
}

/// Promotes the candidate, which has all WAL already.
pub(super) fn take_over(switchover: &Switchover<'_>) -> Step {
    let to = &switchover.promoting.candidate;
    promote_step(switchover.promoting, &switchover.from.pod.name, promote(to), Vec::new())
}

fn promote(to: &MemberServer) -> Effect {
    to.command(format!("promote {}", to.pod.name), run(&promotes()))
}

fn promotes() -> String {
    PROMOTE.replace("{seconds}", &PROMOTE_SECONDS.to_string())
}

/// Promotes the candidate without a primary, once it has replayed all WAL that it received.
pub(super) fn promote_without_primary(request: &PromotionRequest<'_>, from: &str) -> Step {
    let to = &request.candidate;
    let words = format!(
        "{} has replayed all received WAL, no standby streams from {from}, no standby has more WAL",
        to.pod.name
    );
    let received = check("received", &[("pod", &to.pod.name), ("from", from)], words);
    promote_step(request, from, promote(to), vec![received])
}

/// Shuts the primary down, and promotes the candidate as soon as it has the end of the primary's WAL.
pub(super) fn stop_and_promote(switchover: &Switchover<'_>) -> Step {
    let (from, to) = (switchover.from, &switchover.promoting.candidate);
    let statement =
        TAKE_OVER.replace("{seconds}", &END_SECONDS.to_string()).replace("{record}", &CHECKPOINT_BYTES.to_string());
    let effect = Effect::Coordinate {
        waits: to.process(run(&(statement + &promotes()))),
        acts: from.process(change(include_str!("stop.sh"), &["told"])),
        words: format!("shut down PostgreSQL on {}, and promote {} once it has all WAL", from.pod.name, to.pod.name),
    };
    let about = [("pod", from.pod.name.as_str()), ("candidate", to.pod.name.as_str())];
    let words = format!("{} is the primary and {} streams from it", from.pod.name, to.pod.name);
    promote_step(switchover.promoting, &from.pod.name, effect, vec![check("ready-to-stop", &about, words)])
}

fn promote_step(request: &PromotionRequest<'_>, from: &str, effect: Effect, requires: Vec<Check>) -> Step {
    let to = &request.candidate;
    let leads = check("primary", &[("pod", &to.pod.name)], format!("{} is the primary", to.pod.name));
    let follows = check("in-recovery", &[("pod", &to.pod.name)], format!("{} is a standby", to.pod.name));
    // A session that still waits on the candidate must not promote it later.
    let cancel = format!(
        "DO $$ BEGIN PERFORM pg_terminate_backend(pid) FROM pg_stat_activity \
         WHERE application_name = 'kubectl-stateful promote' AND pid <> pg_backend_pid(); PERFORM pg_sleep(1); \
         IF NOT pg_is_in_recovery() THEN RAISE EXCEPTION '{} is already the primary', '{}'; END IF; END $$",
        "%", to.pod.name
    );
    let by = crate::plan::Reversal {
        effect: to.command(format!("keep {} as a standby", to.pod.name), run(&cancel)),
        applied_when: AppliedWhen::Idempotent,
        ensures: vec![follows],
    };
    let why = format!("switch back with `kubectl stateful promote --to {from}`");
    Step {
        when: When::Always,
        requires,
        effect,
        applied_when: AppliedWhen::Observed(leads),
        // The command itself ends only after the promotion.
        ensures: Vec::new(),
        undo: Undo::PointOfNoReturn { by: Box::new(by), why },
        limit: STOP_LIMIT,
    }
}

/// The steps after the promotion: all others stream from the new primary, and obsolete slots are dropped.
pub(super) fn after(switchover: &Switchover<'_>) -> Vec<Step> {
    let way = address_of(switchover);
    let to = &switchover.promoting.candidate.pod.name;
    let siblings = switchover.siblings.iter();
    let mut steps: Vec<Step> =
        siblings.map(|(place, server)| follow(place, to, &way, server.slot().unwrap_or_default())).collect();
    steps.push(wait_for_return(switchover));
    steps.push(clean_up_old_primary(switchover));
    steps
}

/// Makes a standby stream from another primary, with or without a slot there.
pub(super) fn follow(place: &MemberServer, to: &str, (host, port): &(String, String), slot: &str) -> Step {
    step(
        place.command(
            format!("make {} replicate from {to}", place.pod.name),
            change(include_str!("change-primary.sh"), &[host, port, slot]),
        ),
        AppliedWhen::Idempotent,
        vec![follows(&place.pod.name, to)],
        Undo::NotNeeded { why: "a standby must replicate from the current primary".to_owned() },
        FOLLOW_LIMIT,
    )
}

pub(super) fn follows(pod: &str, primary: &str) -> Check {
    check("follows", &[("pod", pod), ("primary", primary)], format!("{pod} streams from {primary}"))
}

/// Waits for the old primary to restart as a standby; if it accepts writes, it is stopped.
fn wait_for_return(switchover: &Switchover<'_>) -> Step {
    let (from, to) = (switchover.from, &switchover.promoting.candidate.pod.name);
    step(
        from.poll(
            format!("wait for {} to restart as a standby of {to}", from.pod.name),
            change(include_str!("wait-for-standby.sh"), &[]),
        ),
        AppliedWhen::Idempotent,
        vec![follows(&from.pod.name, to)],
        Undo::NotNeeded { why: "waiting changes nothing".to_owned() },
        RETURN_LIMIT,
    )
}

/// Holds when there is one primary and all other members stream from it.
pub(super) fn settled(primary: &str) -> Check {
    let words = format!("{primary} is the only primary and all other members stream from it");
    check("settled", &[("primary", primary)], words)
}

fn clean_up_old_primary(switchover: &Switchover<'_>) -> Step {
    let (from, to) = (switchover.from, &switchover.promoting.candidate.pod.name);
    let names = switchover.leftover_slots();
    let argv = change(include_str!("clean-up-old-primary.sh"), &names.iter().map(String::as_str).collect::<Vec<_>>());
    let dropped = if names.is_empty() { String::new() } else { format!(" and {}", slot_names(&names)) };
    let settled = settled(to);
    let gone = (!names.is_empty()).then(|| slots("slots-gone", &from.pod.name, &names));
    step(
        from.command(format!("remove the temporary read-only setting{dropped} from {}", from.pod.name), argv),
        AppliedWhen::Idempotent,
        gone.into_iter().chain([settled]).collect(),
        Undo::NotNeeded { why: "the switchover is complete".to_owned() },
        FOLLOW_LIMIT,
    )
}

/// Tests a write through the Service that clients use.
pub(super) fn verify(request: &PromotionRequest<'_>, port: &str) -> Option<Step> {
    let (to, host) = (&request.candidate, request.verify_host.as_ref()?);
    Some(step(
        to.poll(format!("test a write through {host}"), change(include_str!("verify-write.sh"), &[host, port])),
        AppliedWhen::Idempotent,
        Vec::new(),
        Undo::NotNeeded { why: "the test write leaves no data".to_owned() },
        SETTING_LIMIT,
    ))
}

/// Builds the command of the helper pod that turns the data of a failed primary into those of a standby.
pub(super) fn rejoin(directory: &str, (host, port): &(String, String), slot: &str) -> Vec<String> {
    let text = concat!(include_str!("../../env_or_file.sh"), include_str!("../server.sh"), include_str!("rejoin.sh"));
    change_argv(text, &[directory, host, port, slot, HELPER_INPUT])
}

/// Builds the command that prints the `primary_conninfo` for a standby of that name.
pub(super) fn conninfo((host, port): &(String, String), name: &str) -> Vec<String> {
    change(include_str!("conninfo.sh"), &[host, port, name])
}
