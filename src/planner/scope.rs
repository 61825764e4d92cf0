//! Checks that a plan changes only its own StatefulSet. Other users may be able to write journals
//! (docs/security.md).

use super::promote::old_primary::SAFE_RESTART_ANNOTATION;
use crate::analyze::{POD_NAME_LABEL, group_by_objects, is_primary_label, selects_labels};
use crate::engines;
use crate::model::{
    AddressList, Pod, PodName, Snapshot, Volume, Workload, helper_pod_name, is_name, parse_ordinal,
};
use crate::plan::{
    BoundVolume, Effect, EndpointTarget, Goal, ObjectRef, Plan, Relocation, RequiredReads,
    ResizeEffect,
};

/// Checks what needs no cluster: the plan has only known operations with valid arguments, and names
/// only members of its StatefulSet.
///
/// # Errors
/// The first defect.
pub fn validate(plan: &Plan) -> Result<(), String> {
    require(
        engines::by_name(&plan.engine).is_some(),
        "its engine is unknown",
    )?;
    require(
        plan.container.as_deref().is_none_or(is_name),
        "its container has an invalid name",
    )?;

    let is_sibling = |set: &crate::plan::WorkloadRef| {
        set.namespace == plan.workload.namespace && is_name(set.name.as_str())
    };
    require(
        plan.others.iter().all(is_sibling),
        "it refers to a StatefulSet in another namespace",
    )?;

    let reversals: Vec<_> = plan
        .steps()
        .filter_map(crate::plan::Step::reversed)
        .collect();
    let additions = plan
        .phases
        .iter()
        .filter_map(|phase| phase.undo.finally.as_deref());
    let additions = additions.chain(plan.phases.iter().flat_map(|phase| &phase.undo.way_back));
    plan.steps()
        .chain(&reversals)
        .chain(additions)
        .try_for_each(|step| validate_effect(plan, &step.effect))
}

fn require(holds: bool, defect: impl Into<String>) -> Result<(), String> {
    if holds { Ok(()) } else { Err(defect.into()) }
}

fn validate_effect(plan: &Plan, effect: &Effect) -> Result<(), String> {
    let workload = &plan.workload;
    let is_member = |pod: &str| {
        let is_set = |name| plan.statefulsets().any(|set| set.name.0 == name);
        pod.rsplit_once('-')
            .is_some_and(|(set, end)| is_set(set) && parse_ordinal(end).is_some())
    };
    for pod in effect.members() {
        require(
            is_member(pod),
            format!("{pod:?} is not a member of statefulset/{}", workload.name),
        )?;
    }

    for (_, operation) in effect.operations() {
        engines::argv(operation)?;
        if engines::is_hook(operation)
            && let Some(removed) = operation.arguments.last()
        {
            require(
                is_member(removed),
                format!("{operation} is not about a member"),
            )?;
        }
    }

    let is_planned_by_this_program = match effect {
        // The scope of a recreation cannot be checked while its StatefulSet is deleted.
        Effect::Resize(ResizeEffect::Recreate(_, planned)) => {
            planned
                .revision
                .name
                .rsplit_once('-')
                .is_none_or(|(set, _)| set == workload.name.0)
                && ["metadata", "spec"]
                    .iter()
                    .all(|field| planned.manifest[field].is_object())
        }
        _ if plan.is_recreation() => false,
        Effect::SetServiceSelector { key, .. } => key == POD_NAME_LABEL,
        Effect::ReplaceEndpoint { list, .. } => is_name(&list.name),
        Effect::Label { key, from, to, .. } => from
            .iter()
            .chain(to)
            .any(|value| is_primary_label(key, value)),
        Effect::Annotate { key, .. } => key == SAFE_RESTART_ANNOTATION,
        Effect::HoldRollout { set, .. } | Effect::SetTemplate { set, .. } => {
            plan.statefulsets().any(|own| own == set)
        }
        Effect::DeletePod { grace_seconds, .. } => {
            *grace_seconds > 0
                || matches!(
                    plan.goal,
                    Goal::Migrate { empty: true, .. }
                        | Goal::Exchange { failover: true, .. }
                        | Goal::Recover { .. }
                )
        }
        Effect::Fence {
            member, volumes, ..
        } => are_of_member(plan, volumes, member),
        Effect::Rebind(rebinding) => {
            is_member(rebinding.source.as_str())
                && rebinding
                    .claims
                    .iter()
                    .all(|claim| may_be_of_member(plan, &claim.name, &rebinding.member))
        }
        Effect::Relocate { relocation, .. } => is_valid_relocation(plan, relocation),
        Effect::RunHelperPod(helper) => {
            helper.name == helper_pod_name(&helper.member)
                && are_of_member(plan, helper.volumes.fenced(), &helper.member)
                && helper
                    .input
                    .iter()
                    .all(|input| engines::is_pipe(&input.operation, &helper.operation))
        }
        Effect::Poolers { commands, .. } => commands
            .iter()
            .all(|command| engines::pgbouncer::is_operation(&command.operation)),
        Effect::Pipe { from, into, .. } => engines::is_pipe(&from.operation, &into.operation),
        Effect::PipeToNewPod {
            from, operation, ..
        } => engines::is_pipe(&from.operation, operation),
        Effect::DeleteHelperPod { helper, member } => *helper == helper_pod_name(member),
        Effect::Resize(_)
        | Effect::SnapshotClaims { .. }
        | Effect::SetReplicas { .. }
        | Effect::Command { .. }
        | Effect::Poll { .. }
        | Effect::Coordinate { .. }
        | Effect::DeleteClaim { .. }
        | Effect::DeleteVolume { .. }
        | Effect::Cordon { .. }
        | Effect::OutOfService { .. }
        | Effect::Evict { .. }
        | Effect::Hold { .. }
        | Effect::Release { .. }
        | Effect::Wait { .. } => true,
    };
    require(
        is_planned_by_this_program,
        format!("this program never plans the step {:?}", effect.to_string()),
    )
}

fn are_of_member(plan: &Plan, volumes: &[BoundVolume], member: &PodName) -> bool {
    volumes
        .iter()
        .all(|volume| may_be_of_member(plan, &volume.claim.name, member))
}

/// Whether a PVC is not named after another member. A plain PVC can have any other name, which
/// [`out_of_scope`] compares with the StatefulSets.
fn may_be_of_member(plan: &Plan, claim: &str, member: &PodName) -> bool {
    let is_of_any_member = claim.rsplit_once('-').is_some_and(|(stem, ordinal)| {
        parse_ordinal(ordinal).is_some()
            && plan
                .statefulsets()
                .any(|set| stem.ends_with(&format!("-{}", set.name)))
    });
    is_name(claim) && (claim.ends_with(&format!("-{member}")) || !is_of_any_member)
}

fn is_valid_relocation(
    plan: &Plan,
    Relocation {
        member,
        source,
        target,
        claims,
        ..
    }: &Relocation,
) -> bool {
    [source, target]
        .iter()
        .all(|node| node.architecture.is_empty() || is_name(&node.architecture))
        && claims.iter().all(|relocated| {
            may_be_of_member(plan, &relocated.claim.name, member) && is_name(&relocated.template)
        })
}

/// What [`out_of_scope`] must read for these effects.
pub fn scope_reads<'e>(effects: impl IntoIterator<Item = &'e Effect>) -> RequiredReads {
    let mut reads = RequiredReads {
        pods: true,
        services: true,
        ..RequiredReads::default()
    };
    for effect in effects {
        let has_node =
            !nodes_of(effect).is_empty() || matches!(effect, Effect::OutOfService { .. });
        reads.every_node |= has_node;
        reads.volumes |=
            has_node || matches!(effect, Effect::DeleteVolume { .. } | Effect::Rebind(_));
        reads.endpoints |= matches!(effect, Effect::ReplaceEndpoint { .. });
    }
    reads
}

/// Lists the objects, addresses and images in these effects that the cluster does not relate to the
/// StatefulSet. Objects that no longer exist are left out: an effect applies only to its planned
/// uid.
pub fn out_of_scope<'e>(
    workload: &Workload,
    snapshot: &Snapshot,
    effects: impl IntoIterator<Item = &'e Effect>,
) -> Vec<String> {
    let scope = Scope { workload, snapshot };
    let mut found: Vec<String> = effects
        .into_iter()
        .flat_map(|effect| scope.violations(effect))
        .collect();
    found.extend(unrelated_sets(workload, snapshot));
    found.sort();
    found.dedup();
    found
}

/// The StatefulSets that only the plan has put into the same database.
fn unrelated_sets(workload: &Workload, snapshot: &Snapshot) -> Vec<String> {
    let workloads = snapshot
        .workloads
        .iter()
        .map(|set| Workload {
            database: None,
            ..set.clone()
        })
        .collect();
    let mut regrouped = Snapshot {
        workloads,
        ..Snapshot::default()
    };
    group_by_objects(&mut regrouped);
    regrouped
        .select(|set| set.meta.uid == workload.meta.uid)
        .iter()
        .map(Workload::display)
        .collect()
}

/// The nodes that an effect changes or uses, and on which the StatefulSet therefore must have a pod
/// or a volume.
fn nodes_of(effect: &Effect) -> Vec<&ObjectRef> {
    if let Effect::Cordon { node, .. }
    | Effect::OutOfService {
        node,
        tainted: true,
        ..
    } = effect
    {
        vec![node]
    } else if let Effect::Relocate { relocation, .. } = effect
        && !(relocation.empty && relocation.is_in_place())
    {
        vec![&relocation.source.node]
    } else {
        Vec::new()
    }
}

struct Scope<'a> {
    workload: &'a Workload,
    snapshot: &'a Snapshot,
}

impl Scope<'_> {
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the other effects refer only to hosts, nodes, and pods, whose owner is checked \
                  when they are sent"
    )]
    fn violations(&self, effect: &Effect) -> Vec<String> {
        let hosts = effect
            .operations()
            .into_iter()
            .flat_map(|(_, operation)| engines::hosts(operation));
        let hosts = hosts
            .filter(|host| !self.is_own_host(host))
            .map(|host| format!("the address {host}"));
        let nodes = nodes_of(effect)
            .into_iter()
            .filter(|node| !self.is_own_node(node));
        let mut found: Vec<String> = hosts
            .chain(nodes.map(|node| format!("node/{}", node.name)))
            .collect();
        match effect {
            Effect::DeleteClaim { claim } => found.extend(self.foreign_claim(claim)),
            Effect::Resize(ResizeEffect::Claims { claims, .. }) => {
                found.extend(claims.iter().filter_map(|claim| self.foreign_claim(claim)));
            }
            Effect::SnapshotClaims { claims } => {
                let is_mounted = |claim: &&ObjectRef| {
                    self.pods()
                        .flat_map(|pod| &pod.claims)
                        .any(|(_, name)| name.0 == claim.name)
                };
                let others = claims
                    .iter()
                    .map(|(claim, _)| claim)
                    .filter(|claim| !is_mounted(claim));
                found.extend(others.filter_map(|claim| self.foreign_claim(claim)));
            }
            Effect::DeleteVolume { volume, .. } => found.extend(self.foreign_volume(volume, None)),
            // The effects themselves make sure that each PV is that of its PVC.
            Effect::Fence { volumes, .. } => {
                found.extend(
                    volumes
                        .iter()
                        .filter_map(|volume| self.foreign_claim(&volume.claim)),
                );
            }
            Effect::Rebind(rebinding) => {
                for claim in &rebinding.claims {
                    if !self.is_own_claim(&claim.name) {
                        found.push(format!("pvc/{}", claim.name));
                    }
                    found.extend(
                        [&claim.from, &claim.to]
                            .into_iter()
                            .filter_map(|volume| self.foreign_volume(volume, None)),
                    );
                }
            }
            Effect::RunHelperPod(helper) => {
                found.extend(
                    helper
                        .volumes
                        .fenced()
                        .iter()
                        .filter_map(|volume| self.foreign_claim(&volume.claim)),
                );
            }
            Effect::Relocate { relocation, .. } => {
                found.extend(
                    relocation
                        .image
                        .iter()
                        .map(|image| format!("the image {image}")),
                );
                for relocated in &relocation.claims {
                    found.extend(self.foreign_claim(&relocated.claim));
                    found.extend(
                        self.foreign_volume(&relocated.volume, Some(&relocated.claim.name)),
                    );
                }
            }
            Effect::ReplaceEndpoint { list, from, to, .. }
                if !self.is_own_endpoint(list, from, to) =>
            {
                found.push(format!(
                    "the addresses {} and {} in {list}",
                    from.address, to.address
                ));
            }
            Effect::OutOfService {
                node,
                tainted: false,
                member,
            } if !self.has_tainted(node, member) => {
                found.push(format!("the taint of node/{}", node.name));
            }
            _ => {}
        }
        found
    }

    fn pods(&self) -> impl Iterator<Item = &Pod> {
        self.snapshot
            .pods_of(&self.snapshot.database_of(self.workload))
            .into_iter()
    }

    /// The StatefulSet of the database that has a member of this name.
    fn set_of(&self, pod: &str) -> Option<&Workload> {
        self.snapshot
            .database_of(self.workload)
            .into_iter()
            .find(|set| set.ordinal_of(pod).is_some())
    }

    fn is_own_claim(&self, name: &str) -> bool {
        let member = |template: &str| name.strip_prefix(template)?.strip_prefix('-');
        self.snapshot.database_of(self.workload).iter().any(|set| {
            let first = self
                .snapshot
                .own_claims(set, &set.pod_name(set.first_ordinal));
            first.iter().any(|(_, claim)| claim == name)
                || set.claim_templates.iter().any(|template| {
                    member(&template.name)
                        .and_then(|pod| set.ordinal_of(pod))
                        .is_some()
                })
        })
    }

    fn foreign_claim(&self, claim: &ObjectRef) -> Option<String> {
        if self.is_own_claim(&claim.name) {
            return None;
        }
        Some(format!("pvc/{}", claim.name))
    }

    fn is_own_volume(&self, volume: &Volume) -> bool {
        let namespace = &self.workload.meta.namespace;
        volume.claim.as_ref().is_some_and(|claim| {
            claim.namespace == *namespace && self.is_own_claim(claim.name.as_str())
        })
    }

    /// Names a PV that was not bound to a PVC of the StatefulSet, or not to `claim`.
    fn foreign_volume(&self, planned: &ObjectRef, claim: Option<&str>) -> Option<String> {
        let volume = self
            .snapshot
            .volumes
            .iter()
            .find(|volume| volume.meta.name == planned.name)?;
        let has_claim = claim.is_none_or(|name| {
            volume
                .claim
                .as_ref()
                .is_some_and(|found| found.name.0 == name)
        });
        if self.is_own_volume(volume) && has_claim {
            return None;
        }
        Some(format!("pv/{}", planned.name))
    }

    fn is_own_node(&self, planned: &ObjectRef) -> bool {
        let Some(node) = self
            .snapshot
            .nodes
            .iter()
            .find(|node| node.meta.name == planned.name)
        else {
            return true;
        };
        let mut terms = self
            .snapshot
            .volumes
            .iter()
            .filter(|volume| self.is_own_volume(volume))
            .flat_map(|volume| &volume.node_terms);
        self.pods().any(|pod| pod.node == Some(node.name())) || terms.any(|term| term.matches(node))
    }

    fn has_tainted(&self, planned: &ObjectRef, member: &PodName) -> bool {
        let own = (self.workload.meta.namespace.as_str(), member.as_str());
        let mut nodes = self
            .snapshot
            .nodes
            .iter()
            .filter(|node| node.meta.name == planned.name);
        nodes.all(|node| node.out_of_service_for() == Some(own) || !node.is_out_of_service())
    }

    fn has_address(&self, address: &str) -> bool {
        self.pods().any(|pod| pod.ip.as_deref() == Some(address))
    }

    /// Whether a list points to a member now, and `to` is the address of one.
    fn is_own_endpoint(
        &self,
        list: &AddressList,
        from: &EndpointTarget,
        to: &EndpointTarget,
    ) -> bool {
        let mut listed = self
            .snapshot
            .endpoints
            .iter()
            .filter(|endpoints| endpoints.written.as_ref() == Some(list));
        let is_member = |pod: &PodName| self.set_of(pod.as_str()).is_some();

        // The address of a recreated pod is read again.
        let is_recreated = self.pods().all(|pod| pod.meta.uid != to.pod.uid);
        (is_recreated || self.has_address(&to.address))
            && listed.any(|endpoints| {
                let is_replaced = endpoints
                    .addresses
                    .iter()
                    .any(|address| [&from.address, &to.address].contains(&address));
                is_replaced
                    && (endpoints.pod.as_ref().is_some_and(is_member)
                        || endpoints
                            .addresses
                            .iter()
                            .any(|address| self.has_address(address)))
            })
    }

    /// Whether an address is that of a member, or of a Service that selects one. Only the default
    /// cluster domain is known.
    fn is_own_host(&self, address: &str) -> bool {
        if address.parse::<std::net::IpAddr>().is_ok() {
            return self.has_address(address);
        }

        let host = address
            .rsplit_once(':')
            .filter(|(_, port)| port.parse::<u16>().is_ok())
            .map_or(address, |(host, _)| host);
        let (first, _) = host.split_once('.').unwrap_or((host, ""));
        let selects_member = |name: &str| {
            let mut services = self
                .snapshot
                .services
                .iter()
                .filter(|service| service.meta.name == name);
            services.any(|service| {
                !service.selector.is_empty()
                    && self
                        .pods()
                        .any(|pod| selects_labels(service, &pod.meta.labels))
            })
        };
        let service = match self.set_of(first) {
            Some(set) => format!("{first}.{}", set.service),
            None if selects_member(first) => first.to_owned(),
            None => return self.has_address(host.trim_matches(['[', ']'])),
        };

        // Other forms are looked up on the internet if the pod is down: `db-0.db.shop` is in the
        // top-level domain `shop`.
        let domain = host.strip_prefix(&format!("{service}.{}.svc", self.workload.meta.namespace));
        host == first
            || host == service
            || matches!(domain, Some("" | ".cluster.local" | ".cluster.local."))
    }
}
