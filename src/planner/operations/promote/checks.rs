//! The reasons against a promotion that concern the whole database.

use super::{Promote, candidates, exchange, failed_primary};
use crate::analyze::facts::Rollout;
use crate::model::{Known, Objection, PodName, Resource, Role, Rule};
use crate::phrase::{Text, kubectl, list, text};
use crate::planner::Situation;
use crate::planner::parts::owner::{self, Touched};
use crate::planner::parts::{access, role_reset};

/// The checks that do not depend on roles.
pub(super) fn check_statefulsets(situation: &Situation<'_>) -> Vec<Objection> {
    let mut found = Vec::new();
    if situation
        .statefulsets()
        .any(|set| set.meta.deleting.is_some())
    {
        found.push(Rule::Deleting.permanent("the StatefulSet is being deleted"));
    }
    if let Some(gap) = situation.snapshot.gap(Resource::Pods) {
        found.push(Rule::NotRead.unknown(format!("pods are unknown ({})", gap.why)));
    }
    found.extend(check_owner(situation));

    // A rollout cannot finish while a member is fenced, or its node is down.
    let is_down = |name| {
        situation.is_silent(name) || situation.node(name).is_some_and(|node| !node.is_ready())
    };
    let cannot_start =
        |pod| situation.is_fenced(pod) || situation.node_of(pod).is_some_and(is_down);
    if !situation.rows().any(|row| cannot_start(&row.pod)) {
        found.extend(
            situation
                .sets
                .iter()
                .find_map(|(_, head)| check_rollout(situation, &head.rollout)),
        );
    }
    found
}

/// Compares `--expected-primary` with the primary that is `replaced`, or else with all members that
/// report that role.
pub(super) fn check_expected(
    situation: &Situation<'_>,
    replaced: Option<&PodName>,
    request: &Promote,
) -> Option<Objection> {
    let expected = request.expected.as_ref()?;
    let primaries = match replaced {
        Some(primary) => vec![primary],
        None => situation
            .topology
            .leaders()
            .map(|member| &member.pod)
            .collect(),
    };
    if primaries.contains(&expected) {
        return None;
    }
    let reason = match primaries.as_slice() {
        [] => "no member is the primary".to_owned(),
        [primary] => format!("{primary} is the primary"),
        several => format!("{} are the primaries", list(several)),
    };
    Some(Rule::ExpectedPrimary.permanent(reason).requirement(format!(
        "the expected primary is {expected} (--expected-primary)"
    )))
}

/// The checks of the roles before any replica replaces a primary.
pub(super) fn check_roles(situation: &Situation<'_>, request: &Promote) -> Vec<Objection> {
    if situation.is_sharded() {
        return check_roles_of_shards(situation, request);
    }

    // Each of these makes all other reasons irrelevant, and their advice wrong.
    if situation.topology.is_peer_cluster() {
        return vec![only_peers(situation)];
    }
    if let Some(objection) = check_queried(situation) {
        return vec![objection];
    }
    if let Some(objection) = role_reset::check_fixed_roles(situation)
        && !exchange::is_possible(situation, request)
    {
        return vec![objection];
    }

    let old_primary = match request.failover {
        None => single_primary(situation),
        Some(_) => failed_primary::find(situation, request).map(|failed| failed.pod),
    };
    let from = match old_primary {
        Ok(from) => from,
        // The failed primary was found. For its unknown role, `status` would suggest this command.
        Err(objection) if matches!(objection.rule, Rule::Fence | Rule::NotRead) => {
            return vec![objection];
        }
        Err(objection) => return [vec![objection], check_roles_known(situation, &[])].concat(),
    };

    let mut found = Vec::from_iter(check_expected(situation, Some(&from), request));
    if request.failover.is_some() {
        found.extend(failed_primary::check_unreachable(situation, &from, request));
        found.extend(failed_primary::check_sources(situation, &from));
        found.extend(failed_primary::check_scaled_away(situation, request));
    } else {
        found.extend(check_roles_known(situation, &[]));
    }
    found
}

/// Why this user could not fail over, if the database that works now needed that.
pub fn check_failover_permitted(situation: &Situation<'_>) -> Option<Objection> {
    let objection = access::check_rebinding(situation)?;
    if situation.is_alone() {
        return None;
    }
    if situation.recovery().is_some() {
        return Some(objection.requirement(
            "the members elect a leader themselves, but the recovery of a lost majority rebinds \
             their volumes",
        ));
    }

    let primary = single_primary(situation).ok()?;
    let candidate = candidates::followers(situation).into_iter().next()?;
    let request = Promote {
        may_exchange: true,
        ..Promote::default()
    };
    exchange::volumes_if_needed(situation, &primary, &candidate.pod, &request).err()
}

fn check_roles_of_shards(situation: &Situation<'_>, request: &Promote) -> Vec<Objection> {
    let mut found = Vec::from_iter(check_queried(situation));
    // In a failover, only the shard of the candidate counts.
    if request.failover.is_none() {
        found.extend(check_roles_known(situation, &[]));
    }
    found
}

fn only_peers(situation: &Situation<'_>) -> Objection {
    let title = situation
        .topology
        .title
        .as_deref()
        .unwrap_or(situation.engine.title);
    let default_fix =
        "to move clients to another member, change the Service or proxy in front of it";
    Rule::Unsupported
        .permanent(format!("{title} has no primary: all members are peers"))
        .requirement("only a replica can be promoted")
        .fix(
            situation
                .engine
                .leader_transfer
                .hint()
                .unwrap_or(default_fix),
        )
}

/// The primary, if there is exactly one.
pub(super) fn single_primary(situation: &Situation<'_>) -> Result<PodName, Objection> {
    let found: Vec<&PodName> = situation
        .topology
        .primaries()
        .map(|member| &member.pod)
        .collect();
    match found.as_slice() {
        [primary] => Ok((*primary).clone()),
        [] if is_standby_cluster(situation) => Err(Rule::Unsupported
            .permanent("the StatefulSet replicates from another cluster: no member accepts writes")
            .requirement("a switchover needs a primary that accepts writes")),
        [] => Err(Rule::NoPrimary
            .unknown("no member is known to be the primary")
            .fix(no_primary_hint(situation))),
        several => Err(Rule::TwoPrimaries
            .permanent(format!("{} accept writes", list(several)))
            .requirement(
                "a person must decide which one to keep: each may have writes that the others do \
                 not have",
            )
            .fix(text!(
                "{} compares them, and shows the command for each choice",
                situation.command("status", "")
            ))),
    }
}

/// Refuses `--failover` because it is not needed.
pub(super) fn primary_responds(primary: &PodName) -> Objection {
    Rule::PrimaryResponds
        .permanent(format!("{primary} is the primary, and responds"))
        .fix("run a switchover instead, without --failover: it loses no data")
}

fn is_standby_cluster(situation: &Situation<'_>) -> bool {
    situation
        .topology
        .members
        .iter()
        .any(|member| member.role == Known::Value(Role::StandbyLeader))
}

/// Whether `--failover` could find a member to replace, and one to promote.
fn may_fail_over(situation: &Situation<'_>) -> bool {
    if situation.engine.promoter.is_none() || !situation.topology.suggests_failover() {
        return false;
    }
    if situation.topology.has_lost_majority {
        return true;
    }
    let failed = failed_primary::find(situation, &Promote::default());
    !failed.is_err_and(|objection| objection.is_lasting())
        && !candidates::followers(situation).is_empty()
}

/// The hint for a switchover without a primary.
fn no_primary_hint(situation: &Situation<'_>) -> Text {
    if !may_fail_over(situation) {
        return text!(
            "{} shows why there is no primary",
            situation.command("status", "")
        );
    }
    text!(
        "bring the primary back, or fail over: {} first measures how much data would be lost",
        kubectl(
            "stateful promote {} -n {} --failover",
            &[
                &situation.workload.database_name(),
                &situation.workload.meta.namespace
            ]
        )
    )
}

/// A member that cannot be queried is not known to be down.
pub(in crate::planner) fn check_queried(situation: &Situation<'_>) -> Option<Objection> {
    let (pod, obstacle) = situation
        .topology
        .members
        .iter()
        .find_map(|member| Some((&member.pod, member.obstacle.as_ref()?)))?;
    let reason = format!("{pod} cannot be queried: {obstacle}");
    Some(Rule::NotQueried.permanent(reason).fix(text!(
        "see what it lacks: {}",
        situation.command("status", "")
    )))
}

/// A member with an unknown role may accept writes.
pub(super) fn check_roles_known(situation: &Situation<'_>, except: &[PodName]) -> Vec<Objection> {
    let unknown = situation
        .rows()
        .filter(|row| row.wanted && row.role.value().is_none());
    let unknown = unknown.filter(|row| !except.contains(&row.pod));
    unknown
        .map(|row| {
            Rule::RoleUnknown
                .unknown(format!(
                    "role of {} unknown ({})",
                    row.pod,
                    row.role.why().unwrap_or_default()
                ))
                .requirement("a member with an unknown role may accept writes")
                .fix(text!(
                    "see why it does not respond: {}",
                    situation.command("status", "")
                ))
        })
        .collect()
}

fn check_owner(situation: &Situation<'_>) -> Option<Objection> {
    // Patroni itself decides who is the primary, also if an operator created the StatefulSet.
    if let Some(promoter) = &situation.engine.promoter
        && (promoter.manager.overrules_operator)(situation.workload)
    {
        return None;
    }
    owner::check(
        situation,
        Touched::Roles(&|switch| fill_in(situation, switch)),
    )
}

/// Completes the command of an operator with the primary and the replica that has the least lag.
fn fill_in(situation: &Situation<'_>, command: &Text) -> Text {
    let replicas = situation
        .rows()
        .filter(|row| row.role == Known::Value(Role::Replica));
    let best = replicas.min_by_key(|row| candidates::rank(row));
    let values = [
        ("namespace", Some(situation.namespace().to_string())),
        ("primary", single_primary(situation).ok().map(|pod| pod.0)),
        ("candidate", best.map(|row| row.pod.to_string())),
        ("ordinal", best.map(|row| row.ordinal.to_string())),
        (
            "instance",
            best.map(|row| situation.set_of(row.pod.as_str()).meta.name.clone()),
        ),
    ];

    let mut command = command.clone();
    for (name, value) in values {
        let value = value.unwrap_or_else(|| name.to_uppercase());
        command = command.replace(&format!("{{{name}}}"), &value);
    }
    command
}

fn check_rollout(situation: &Situation<'_>, rollout: &Rollout) -> Option<Objection> {
    let reason = match rollout {
        Rollout::Complete | Rollout::Partitioned { .. } | Rollout::WaitsForDeletion { .. } => {
            return None;
        }
        Rollout::InProgress { updated } => {
            format!("a rollout is in progress ({updated} pods have the new revision)")
        }
        Rollout::Stuck { pod, .. } => format!("a rollout is stuck at {pod}"),
    };
    let rule = "pods must not be replaced during a promotion";
    Some(Rule::Rollout.transient(reason).requirement(rule).fix(text!(
        "finish the rollout first with {}; --to-revision rolls back",
        situation.command("rollout", "")
    )))
}
