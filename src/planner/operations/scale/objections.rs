//! Reasons to refuse a smaller StatefulSet: its controllers, its pods, and the roles and the disk
//! space of the members that remain.

use itertools::Itertools;

use super::unstarted::has_never_run;
use crate::analyze::facts::{PodState, Row, RowClaim};
use crate::analyze::{find_diverged, is_for_primary};
use crate::engine_api::Removal;
use crate::model::{
    Change, ClaimName, ClaimPolicy, Code, Command, Finding, Known, Member, Needs, Objection,
    ObjectionKind, Overrides, Part, Pdb, PodName, Request, Resource, Role, Rule, Severity,
};
use crate::phrase::{Text, bytes, count, kubectl, text};
use crate::planner::Situation;
use crate::planner::operations::promote::{self, Promote};
use crate::planner::parts::fixed_primary;
use crate::planner::parts::objections::{
    check_autoscalers, check_not_deleting, check_required_reads, check_rollout,
};
use crate::planner::parts::owner::{self, Touched};
use crate::planner::parts::role_reset::start_script;

/// Refusals because of roles if only the first `replicas` ordinals remain.
fn check_roles(situation: &Situation<'_>, replicas: u32) -> Vec<Objection> {
    let members = Members {
        situation,
        replicas,
    };
    if situation.topology.separation.is_some() {
        if replicas >= situation.workload.replicas {
            return vec![Rule::NotReplicated.permanent("no server replicates from another")];
        }
        // A member that does not respond may be the real primary, beside replicas that have started
        // empty.
        if situation.topology.has_independent_servers() {
            return members.check_roles_known();
        }
        return Vec::new();
    }

    // A standby leader that receives nothing may be the real primary, with the settings of an
    // earlier replication.
    let is_cut_off = |member: &&Member| {
        member.role == Known::Value(Role::StandbyLeader)
            && member.receiving != Some(Known::Value(true))
    };
    let cut_off = situation.topology.members.iter().filter(is_cut_off);
    let primaries: Vec<&Member> = situation.topology.primaries().chain(cut_off).collect();
    let mut objections = members.check_roles_known();
    if situation.topology.has_unrelated_members(situation.workload) {
        let reason = format!(
            "the members of {} report different cluster IDs",
            situation.workload.database_display()
        );
        let objection = Rule::Clusters.permanent(reason);
        objections.push(objection.fix(text!(
            "{} shows what to do",
            situation.command("status", "")
        )));
    }

    objections.extend(members.check_not_diverged());
    objections.extend(members.check_not_awaited());
    objections.extend(members.check_data_is_elsewhere());
    match primaries.as_slice() {
        [primary] => {
            objections.extend(members.check_primary_remains(primary));
            objections.extend(
                situation
                    .topology
                    .parts
                    .iter()
                    .filter_map(|part| members.check_replicas(part)),
            );
        }
        [] if situation.topology.is_peer_cluster() => {}
        [] if members.has_roles() && !members.follows_external_primary() => {
            objections.push(no_primary(situation));
        }
        [] => {}
        several => objections.push(two_primaries(several)),
    }
    objections
}

/// The members, of which the first `replicas` ordinals remain.
struct Members<'s, 'a> {
    situation: &'s Situation<'a>,
    replicas: u32,
}

/// Describes a PVC for which [`Situation::predates_members`] is true.
pub(in crate::planner) fn older_claim(name: &ClaimName) -> String {
    format!("pvc/{name} is older than the PVCs of all members, which may have started empty")
}

fn no_primary(situation: &Situation<'_>) -> Objection {
    Rule::NoPrimary
        .unknown("no member is known to be the primary")
        .requirement("the member to be removed may have the newest data")
        .fix(text!(
            "bring the primary back first; {} shows what is wrong",
            situation.command("status", "")
        ))
}

fn two_primaries(primaries: &[&Member]) -> Objection {
    let names: Vec<&str> = primaries.iter().map(|member| member.pod.as_str()).collect();
    Rule::TwoPrimaries.permanent(format!("{} accept writes", names.join(" and ")))
}

impl Members<'_, '_> {
    fn has_roles(&self) -> bool {
        self.situation
            .topology
            .members
            .iter()
            .any(|member| member.role.value().is_some())
    }

    /// Whether the primary is in another cluster: all members replicate from it, or one does and
    /// the others replicate from that one.
    fn follows_external_primary(&self) -> bool {
        if self.situation.topology.upstream.is_some() {
            return true;
        }
        let members = &self.situation.topology.members;
        members.iter().any(|member| {
            member.role == Known::Value(Role::StandbyLeader) && self.remains(&member.pod)
        })
    }

    /// Whether no member remains in any StatefulSet.
    fn is_last(&self) -> bool {
        self.situation.remaining(self.replicas).next().is_none()
    }

    fn remains(&self, pod: &PodName) -> bool {
        self.situation
            .remaining(self.replicas)
            .any(|row| row.pod == *pod)
    }

    /// An unknown engine has no roles. With any other one, a member with an unknown role may be the
    /// primary.
    fn check_roles_known(&self) -> Vec<Objection> {
        if !self.has_roles() && self.situation.engine.is_generic() {
            return Vec::new();
        }

        let rule = "a member with an unknown role may have the newest data";
        let unknown = |row: &&Row| row.role.value().is_none();
        let why = |row: &Row| row.role.why().unwrap_or_default().to_owned();
        let remaining = self
            .situation
            .remaining(self.replicas)
            .filter(unknown)
            .map(|row| {
                Rule::RoleUnknown.unknown(format!("role of {} unknown ({})", row.pod, why(row)))
            });
        let removed = self
            .situation
            .removed(self.replicas)
            .filter(|row| unknown(row) && !has_never_run(self.situation, row))
            .map(|row| {
                Rule::RoleUnconfirmed
                    .unknown(format!("role of {} unknown ({})", row.pod, why(row)))
                    .requirement(rule)
                    .about(row.pod.clone())
            });
        remaining.chain(removed).collect()
    }

    /// Start scripts often wait for the first primary, or clone it, also after another member has
    /// got that role.
    fn check_not_awaited(&self) -> Option<Objection> {
        let situation = self.situation;
        let set = self.situation.workload;
        let first = set.pod_name(set.first_ordinal);
        let is_former_primary = !self.remains(&first)
            && !situation.is_primary(&first)
            && situation.topology.has_manual_roles();
        if !is_former_primary {
            return None;
        }

        let mut others = situation.statefulsets().filter(|other| {
            other.meta.uid != set.meta.uid && other.replicas > 0 && is_for_primary(set, other)
        });
        let (other, script) =
            others.find_map(|other| Some((other, start_script(situation, other)?)))?;
        let reason = format!(
            "the pods of {} may wait for {first} when they start: {script}",
            other.display()
        );
        Some(Rule::Seeds.unknown(reason).fix(format!(
            "keep {first}, or first take its name out of that script"
        )))
    }

    fn check_not_diverged(&self) -> Vec<Objection> {
        let diverged = find_diverged(&self.situation.topology).into_iter();
        let removed = diverged.filter(|(member, _)| {
            self.situation
                .removed(self.replicas)
                .any(|row| row.pod == member.pod)
        });
        let objection = |(member, how): (&Member, _)| {
            Rule::Diverged
                .permanent(format!("{} {how}", member.pod))
                .about(member.pod.clone())
                .fix("save the data that you need from it first")
        };
        removed.map(objection).collect()
    }

    /// The cluster may have started again without its data, which is then only on a member that it
    /// does not count.
    fn check_data_is_elsewhere(&self) -> Option<Objection> {
        let behind = self
            .situation
            .topology
            .findings
            .iter()
            .find(|finding| finding.code == Code::PrimaryBehind);
        let outside = self
            .situation
            .removed(self.replicas)
            .filter(|row| row.role.value() == Some(&Role::Detached));
        let older = || {
            outside
                .flat_map(|row| &row.claims)
                .find(|claim| self.situation.predates_members(&claim.name))
        };
        let reason = behind
            .map(Finding::message)
            .or_else(|| Some(older_claim(&older()?.name)))?;
        let rule = "a member that may have the only copy of the data cannot be removed";
        let objection = Rule::Diverged.permanent(reason).requirement(rule);
        Some(objection.fix("check that the other members have all data"))
    }

    /// The primary can only be removed last, when scaling to zero.
    fn check_primary_remains(&self, primary: &Member) -> Option<Objection> {
        if self.remains(&primary.pod) {
            return None;
        }
        let lowest = self
            .situation
            .workload
            .pod_name(self.situation.workload.first_ordinal);
        if self.is_last() && primary.pod == lowest {
            return None;
        }
        Some(
            Rule::PrimaryKept
                .permanent(format!("{} is the primary", primary.pod))
                .fix(self.switchover_hint(&primary.pod)),
        )
    }

    /// How to make a remaining member the primary.
    fn switchover_hint(&self, primary: &PodName) -> Text {
        let hint = if self.replicas == 0 && !self.is_last() {
            "first make a member of another StatefulSet the primary".to_owned()
        } else {
            format!(
                "first make a member with a lower ordinal than {} the primary",
                self.lowest_removed_pod()
            )
        };
        if !self.situation.engine.can_switch_over() {
            return self
                .situation
                .engine
                .leader_transfer
                .hint()
                .map_or(hint.clone().into(), |how| text!("{hint}: {how}"));
        }

        if let Some(why) =
            fixed_primary::why_primary_stays(self.situation, primary, &Overrides::default())
        {
            return text!("keep {primary}, because a switchover is not possible: {why}");
        }

        let Some(successor) = self.successor(primary) else {
            return hint.into();
        };
        let request = Request::Promote {
            database: self.situation.workload.name(),
            to: Some(successor),
        };
        let promote = Command::plugin(self.situation.namespace(), request);
        text!("{hint}, with {}", promote.line())
    }

    /// The best candidate that remains. If no member can be promoted, the plan for any replica has
    /// the reason.
    fn successor(&self, primary: &PodName) -> Option<PodName> {
        let situation = self.situation;
        let primary = situation.row_of(primary)?;
        let replicas: Vec<PodName> =
            match promote::successors(situation, primary, &Promote::default(), None, None) {
                Ok(found) => found.into_iter().map(|one| one.row.pod).collect(),
                Err(_) => situation.rows().map(|row| row.pod.clone()).collect(),
            };
        replicas
            .into_iter()
            .find(|pod| self.remains(pod) && !situation.is_primary(pod))
    }

    fn lowest_removed_pod(&self) -> String {
        let first = self
            .situation
            .workload
            .first_ordinal
            .saturating_add(self.replicas);
        self.situation.workload.pod_name(first).to_string()
    }

    /// If the primary remains, it must keep an up-to-date replica, and those that its commits wait
    /// for. The engine judges other parts, because it may move their copies.
    fn check_replicas(&self, part: &Part) -> Option<Objection> {
        if self.is_last() {
            return None;
        }

        let remaining = part.without(|pod| !self.remains(pod));
        let shortage = remaining.shortage(|_| false)?;
        let (kind, cause) = match shortage.cause {
            _ if remaining.copies.len() < shortage.needed => (ObjectionKind::Permanent, None),
            Known::Value(lag) => (ObjectionKind::Transient, lag),
            Known::Unknown(why) => (ObjectionKind::Unknown, Some(why)),
        };
        let removes_replica = self
            .situation
            .removed(self.replicas)
            .any(|row| part.is_on(&row.pod));

        match part.needs {
            Needs::Replica if removes_replica && kind == ObjectionKind::Permanent => {
                Some(Rule::LastReplica.objection(kind, "only the primary would remain"))
            }
            Needs::Replica if removes_replica => {
                let reason = cause
                    .unwrap_or_else(|| "no remaining replica is ready and replicates".to_owned());
                Some(Rule::ReplicaLag.objection(kind, reason))
            }
            Needs::Confirmations(needed) => {
                let left = || {
                    format!(
                        "{} would remain",
                        count(shortage.remaining, "synchronous replica")
                    )
                };
                let setting = self
                    .situation
                    .topology
                    .sync
                    .as_ref()
                    .map(|rule| rule.setting.as_str());
                let rule = format!(
                    "commits wait for {needed} ({})",
                    setting.unwrap_or("with synchronous_commit on")
                );
                let objection = Rule::MinReplicas
                    .objection(kind, cause.unwrap_or_else(left))
                    .requirement(rule);
                Some(objection.fix("change this setting first, or keep more replicas"))
            }
            Needs::Replica | Needs::Quorum | Needs::Copy | Needs::Writable(..) => None,
        }
    }
}

/// Refuses for each volume with too little space. Each must have space for all the data if the
/// engine decides how to distribute it. If the engine does not report its size, the used space
/// of the member's volumes counts.
pub(in crate::planner) fn check_free_space(
    situation: &Situation<'_>,
    pod: &PodName,
    removal: &Removal,
    replicas: u32,
) -> Vec<Objection> {
    let rule = |to_move: &str| format!("every remaining member must have space for {to_move}");
    let row = situation.row_of(pod).filter(|row| !row.claims.is_empty());
    let used = || {
        row?.claims
            .iter()
            .map(|claim| claim.used_bytes.value().copied())
            .sum::<Option<u64>>()
    };
    let to_move = match (&removal.bytes_to_move, used()) {
        (None, _) => return Vec::new(),
        (Some(Known::Value(to_move)), _) => *to_move,
        (Some(Known::Unknown(_)), Some(used)) => used,
        (Some(Known::Unknown(why)), None) => {
            return vec![
                Rule::FreeSpace
                    .unknown(why.clone())
                    .requirement(rule("the data of the removed member")),
            ];
        }
    };
    let judge = |claim: &RowClaim, to_move: u64| {
        let free = match (
            &claim.used_bytes,
            claim.file_system_bytes.or(claim.size_bytes),
        ) {
            (Known::Value(used), Some(size)) => size.saturating_sub(*used),
            (Known::Unknown(why), _) => {
                let reason = format!("usage of pvc/{} is unknown ({why})", claim.name);
                return Some(
                    Rule::FreeSpace
                        .unknown(reason)
                        .requirement(rule(&bytes(to_move))),
                );
            }
            (Known::Value(_), None) => return None,
        };
        if free >= to_move {
            return None;
        }
        let reason = format!("pvc/{} has {} free", claim.name, bytes(free));
        Some(
            Rule::FreeSpace
                .permanent(reason)
                .requirement(rule(&bytes(to_move))),
        )
    };

    // The controllers or masters of another StatefulSet get no data.
    let gets_data = |row: &&Row| {
        row.share.is_some() || situation.workload.ordinal_of(row.pod.as_str()).is_some()
    };
    situation
        .remaining(replicas)
        .filter(gets_data)
        .filter_map(|row| match &removal.shares {
            Some(shares) => Some((row, *shares.get(&row.pod)?)),
            None => Some((row, to_move)),
        })
        .flat_map(|(row, share)| {
            row.claims
                .iter()
                .filter_map(move |claim| judge(claim, share))
        })
        .collect()
}

/// All reasons not to keep only the first `replicas` ordinals, except those of the engine.
pub(in crate::planner) fn scale_down_objections(
    situation: &Situation<'_>,
    replicas: u32,
) -> Vec<Objection> {
    let mut found = check_controllers(situation);
    found.extend(check_pods(situation, replicas));
    found.extend(check_roles(situation, replicas));
    found.extend(check_pdbs(situation, replicas));
    found
}

/// The reasons against any change of `spec.replicas`.
pub(super) fn check_controllers(situation: &Situation<'_>) -> Vec<Objection> {
    let mut found = Vec::new();
    found.extend(check_not_deleting(situation));
    found.extend(check_required_reads(situation));
    found.extend(owner::check(situation, Touched::Replicas));
    found.extend(check_autoscalers(
        situation,
        "an autoscaler would scale the StatefulSet again",
    ));
    found.extend(check_rollout(situation));
    found
}

/// Refuses if data that a scale-down to `replicas` promises to keep would be lost with the pods.
pub(in crate::planner) fn check_data_kept(
    situation: &Situation<'_>,
    replicas: u32,
) -> Vec<Objection> {
    let claims = situation.rows().flat_map(|row| &row.claims);
    let terminating = claims
        .filter(|claim| claim.phase == "Terminating")
        .map(|claim| {
            let reason = format!(
                "pvc/{} is terminating: it is deleted with its pod",
                claim.name
            );
            Rule::Claim
                .permanent(reason)
                .requirement("PVCs are kept unless --delete-pvcs is set")
                .fix(text!(
                    "{} shows how to keep its data",
                    situation.command("status", "")
                ))
        });
    let stops_all = situation.remaining(replicas).next().is_none();
    let is_ephemeral = |finding: &&Finding| {
        matches!(
            finding.code,
            Code::DataWithoutClaim | Code::PersistenceOff | Code::PersistenceFails
        ) && finding.severity != Severity::Note
    };
    let mut objections = Vec::from_iter(check_retention_policy(situation));
    objections.extend(terminating);
    let is_only_copy = situation.topology.has_independent_servers();
    if (stops_all || is_only_copy)
        && let Some(finding) = situation.database.findings.iter().find(is_ephemeral)
    {
        let rule = if stops_all {
            "when all members stop, only the data on PVCs remains"
        } else {
            Rule::Ephemeral.text()
        };
        objections.push(
            Rule::Ephemeral
                .permanent(finding.message())
                .requirement(rule),
        );
    }
    objections
}

/// Refuses if the StatefulSet controller would delete the PVCs.
/// <https://kubernetes.io/docs/concepts/workloads/controllers/statefulset/#persistentvolumeclaim-retention>
pub(in crate::planner) fn check_retention_policy(situation: &Situation<'_>) -> Option<Objection> {
    let set = situation.workload;
    let deletes = set.when_scaled == ClaimPolicy::Delete && !set.claim_templates.is_empty();
    if !deletes {
        return None;
    }
    let retain = kubectl(
        concat!(
            "patch statefulset {} -n {} --type merge -p ",
            r#"'{"spec":{"persistentVolumeClaimRetentionPolicy":{"whenScaled":"Retain"}}}'"#
        ),
        &[&set.meta.name, &set.meta.namespace],
    );
    Some(
        Rule::ClaimsDeleted
            .permanent("persistentVolumeClaimRetentionPolicy.whenScaled is Delete")
            .fix(text!(
                "keep them: {}, or delete them with --delete-pvcs",
                retain
            )),
    )
}

/// The remaining members must be ready, and no other pod may be terminating.
fn check_pods(situation: &Situation<'_>, replicas: u32) -> Vec<Objection> {
    let not_ready = situation.remaining(replicas).filter_map(|row| {
        let why = match &row.state {
            PodState::Ready => return None,
            PodState::NotReady(why)
            | PodState::Pending(why)
            | PodState::Failed(why)
            | PodState::Unknown(why) => why.clone(),
            PodState::Terminating => "terminating".to_owned(),
            PodState::Missing => "pod not found".to_owned(),
        };
        Some(Rule::NotReady.transient(format!("{} is not ready: {why}", row.pod)))
    });
    let mut found: Vec<Objection> = not_ready.collect();
    let removed = situation.removed(replicas);
    found.extend(removed.filter_map(|row| check_can_stop(situation, row)));
    found.extend(check_out_of_range(situation));
    found
}

/// Refuses while a pod exists whose ordinal is out of range, unless it has never run.
pub(super) fn check_out_of_range(situation: &Situation<'_>) -> Vec<Objection> {
    let surplus = situation.rows().filter(|row| !row.wanted);
    let objection = |row: &Row| {
        let pod = &row.pod;
        check_can_stop(situation, row).unwrap_or_else(|| {
            let reason = format!("{pod} still exists, although its ordinal is out of range");
            let delete = Command::change(situation.namespace(), Change::DeletePod(pod.clone()));
            one_at_a_time(reason).fix(text!(
                "if Kubernetes does not delete it, and no other member needs it, run {}",
                delete.line()
            ))
        })
    };
    surplus
        .filter(|row| !has_never_run(situation, row))
        .map(objection)
        .collect()
}

fn one_at_a_time(reason: String) -> Objection {
    let objection = Rule::MembersChanging.transient(reason);
    objection.requirement("members are removed one at a time")
}

/// Refuses a pod that is terminating already, or whose deletion no kubelet would confirm.
fn check_can_stop(situation: &Situation<'_>, row: &Row) -> Option<Objection> {
    let pod = &row.pod;
    let silent = situation
        .node_of(pod)
        .filter(|node| situation.is_silent(node));
    let objection = match silent {
        _ if row.state == PodState::Terminating => one_at_a_time(format!("{pod} is terminating")),
        Some(node) => Rule::Node
            .transient(format!("{pod} is on node/{node}, which is NotReady"))
            .requirement("only its kubelet can confirm that a pod has stopped"),
        None => return None,
    };
    if situation.has_fenced_pod(pod) {
        return Some(objection.fix(text!(
            "it is fenced, and must rejoin first: {} shows how",
            situation.command("status", "")
        )));
    }
    Some(match silent {
        Some(node) => objection.fix(text!(
            "only if node/{node} is off, remove the pod: {}",
            situation.force_deletion(pod).line()
        )),
        None => objection,
    })
}

/// PDBs that require more healthy pods than would remain.
fn check_pdbs(situation: &Situation<'_>, replicas: u32) -> Vec<Objection> {
    if let Some(gap) = situation.snapshot.gap(Resource::Pdbs) {
        let unknown = Rule::PdbKept
            .unknown(format!("PDBs are unknown ({})", gap.why))
            .requirement("every PDB must still be satisfied");
        return vec![unknown];
    }

    let of_removed = situation
        .removed(replicas)
        .flat_map(|row| situation.pdbs_of(&row.pod));
    of_removed
        .unique_by(|pdb| &pdb.meta.name)
        .filter_map(|pdb| check_pdb(situation, pdb, replicas))
        .collect()
}

fn check_pdb(situation: &Situation<'_>, pdb: &Pdb, replicas: u32) -> Option<Objection> {
    let name = &pdb.meta.name;
    let covered = |rows: &mut dyn Iterator<Item = &Row>| {
        let count = rows.filter(|row| row.pdbs.contains(name)).count();
        u32::try_from(count).unwrap_or(u32::MAX)
    };
    let members = covered(&mut situation.rows().filter(|row| row.wanted));
    let removed = covered(&mut situation.removed(replicas));
    let remaining = pdb.expected_pods.max(members).saturating_sub(removed);
    let required = min_available_pods(pdb.min_available.as_deref()?, remaining)?;
    if required <= remaining {
        return None;
    }

    let mut reason = format!("replicas would be {replicas}");
    if remaining != replicas {
        reason = format!(
            "{reason}, and the PDB would cover {}",
            count(remaining, "pod")
        );
    }
    let rule = format!("pdb/{name} requires at least {required} healthy (minAvailable)");
    let objection = Rule::PdbKept.permanent(reason).requirement(rule);
    Some(objection.fix(format!("lower minAvailable of pdb/{name} first")))
}

/// `minAvailable` as a number of pods. Percentages are rounded up, as the controller does.
/// <https://kubernetes.io/docs/tasks/run-application/configure-pdb/#rounding-logic-when-specifying-percentages>
fn min_available_pods(min_available: &str, replicas: u32) -> Option<u32> {
    match min_available.strip_suffix('%') {
        None => min_available.parse().ok(),
        Some(percent) => {
            let share = u64::from(percent.parse::<u32>().ok()?) * u64::from(replicas);
            u32::try_from(share.div_ceil(100)).ok()
        }
    }
}
#[cfg(test)]
mod tests {
    use super::min_available_pods;

    #[test]
    fn percentages_count_of_the_new_size_and_round_up() {
        let cases = [
            ("2", 3, Some(2)),
            ("50%", 3, Some(2)),
            ("100%", 2, Some(2)),
            ("x", 3, None),
        ];
        for (min_available, replicas, required) in cases {
            assert_eq!(
                min_available_pods(min_available, replicas),
                required,
                "{min_available} of {replicas}"
            );
        }
    }
}
