//! Checks that a plan changes only its own StatefulSet. Other users may be able to write journals
//! (docs/security.md).

use crate::analyze::{POD_NAME_LABEL, group_by_objects, is_primary_label};
use crate::conversion::journal::FORMER_OPERATION;
use crate::engines;
use crate::model::{
    AddressList, Endpoint, Pod, PodName, Recipient, Resource, Snapshot, Volume, Workload,
    helper_pod_name, is_name, original_claim, split_ordinal, writer_pod_name,
};
use crate::plan::{
    BoundVolume, Effect, EndpointTarget, Goal, Plan, Relocation, RequiredReads, ResizeEffect, Touch,
};
use crate::planner::operations::promote::old_primary::SAFE_RESTART_ANNOTATION;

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

    require(
        plan.left_down
            .iter()
            .map(|down| &down.pod)
            .chain(&plan.may_create_pod)
            .chain(plan.stopped.iter().map(|stopped| &stopped.name))
            .all(|pod| is_member(plan, pod.as_str())),
        "it refers to a member of another StatefulSet",
    )?;

    plan.footprint()
        .effects()
        .into_iter()
        .try_for_each(|effect| validate_effect(plan, effect))
}

fn is_member(plan: &Plan, pod: &str) -> bool {
    split_ordinal(pod).is_some_and(|(stem, _)| plan.statefulsets().any(|set| set.name.0 == stem))
}

fn require(passes: bool, defect: impl Into<String>) -> Result<(), String> {
    if passes { Ok(()) } else { Err(defect.into()) }
}

fn validate_effect(plan: &Plan, effect: &Effect) -> Result<(), String> {
    let workload = &plan.workload;
    for pod in effect.members() {
        require(
            is_member(plan, pod),
            format!("{pod:?} is not a member of statefulset/{}", workload.name),
        )?;
    }

    // A converted plan is only shown, so only what it can put on a screen matters.
    if plan.converted_from.is_some() {
        let mut operations = effect.operations().into_iter();
        let is_converted = operations.all(|(_, operation)| operation.name == FORMER_OPERATION);
        return require(is_converted, "it has a command that no conversion makes");
    }

    for (_, operation) in effect.operations() {
        engines::argv(operation)?;
        if engines::is_hook(operation)
            && let Some(removed) = operation.arguments.last()
        {
            require(
                is_member(plan, removed),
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
                && planned
                    .fields()
                    .is_none_or(crate::plan::FieldChange::is_valid)
        }
        _ if plan.is_recreation() => false,
        Effect::FormerTaint { .. } => false,
        Effect::SetServiceSelector { key, .. } => key == POD_NAME_LABEL,
        Effect::EarlyRoute { route, .. } => {
            is_name(route.container.as_str())
                && route.services.iter().all(|service| is_name(&service.name))
        }
        Effect::ReplaceEndpoint { list, .. } => is_name(&list.name),
        Effect::Label { key, from, to, .. } => from
            .iter()
            .chain(to)
            .any(|value| is_primary_label(key, value)),
        Effect::Annotate { key, .. } => key == SAFE_RESTART_ANNOTATION,
        Effect::FreezeRollout { set, .. } | Effect::SetTemplate { set, .. } => {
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
        }
        | Effect::SetAside { member, volumes } => are_of_member(plan, volumes, member),
        Effect::Rebind(rebinding) => {
            is_member(plan, rebinding.source.as_str())
                && rebinding
                    .claims
                    .iter()
                    .all(|claim| may_be_of_member(plan, &claim.name, &rebinding.member))
        }
        Effect::Adopt(adoption) => {
            may_be_of_member(plan, adoption.claim.as_str(), &adoption.member)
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
        Effect::Debug { target, .. } => target
            .claims
            .iter()
            .all(|claim| may_be_of_member(plan, &claim.name, &target.member)),
        Effect::DeleteHelperPod { helper, member } => {
            [helper_pod_name(member), writer_pod_name(member)].contains(helper)
        }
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
        | Effect::TestEviction { .. }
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
    let is_of_any_member = split_ordinal(claim).is_some_and(|(stem, _)| {
        plan.statefulsets()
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

/// What [`out_of_scope`] needs to relate these objects to a StatefulSet.
pub fn scope_reads(touches: &[Touch<'_>]) -> RequiredReads {
    let mut reads = RequiredReads {
        pods: true,
        services: true,
        ..RequiredReads::default()
    };
    for touch in touches {
        match touch {
            Touch::Volume { .. } => reads.volumes = true,
            Touch::Endpoint { .. } => reads.endpoints = true,
            Touch::Command { operation, .. } => {
                reads.endpoints |= engines::hosts(operation).next().is_some();
            }
            Touch::Claim(_)
            | Touch::NewVolume(_)
            | Touch::Node(..)
            | Touch::SnapshotSource(_)
            | Touch::Root
            | Touch::Image(_)
            | Touch::SpareImage(_)
            | Touch::Selector(_)
            | Touch::MembersOn(_) => {}
        }
    }
    reads
}

/// Lists the objects and addresses that the cluster does not relate to the StatefulSet.
/// `reads` is what the snapshot has: an object that was not read is listed. One that is known to be
/// deleted is not, because an effect applies only to its planned uid.
pub fn out_of_scope(
    workload: &Workload,
    snapshot: &Snapshot,
    reads: RequiredReads,
    touches: &[Touch<'_>],
) -> Vec<String> {
    let scope = Scope {
        workload,
        snapshot,
        has_all_volumes: reads.volumes && snapshot.gap(Resource::Volumes).is_none(),
    };
    let mut found: Vec<String> = touches
        .iter()
        .flat_map(|touch| scope.violations(*touch))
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

struct Scope<'a> {
    workload: &'a Workload,
    snapshot: &'a Snapshot,
    has_all_volumes: bool,
}

impl Scope<'_> {
    fn violations(&self, touch: Touch<'_>) -> Vec<String> {
        let is_related = match touch {
            // The owner of the pod is checked when the command is sent.
            Touch::Command { operation, .. } => {
                return engines::hosts(operation)
                    .filter(|host| !self.is_own_host(host))
                    .map(|host| format!("the address {host}"))
                    .collect();
            }
            Touch::Claim(name) => self.is_own_claim(name),
            Touch::SnapshotSource(name) => self.is_own_claim(name) || self.is_mounted(name),
            Touch::Volume { name, claim } => self.may_change_volume(name, claim),
            // A selector is patched only while it names a member. Nodes are checked with the proofs
            // of their writes. An image is shown, and gets no more than that of the template.
            // A new volume belongs to a PVC that is listed too.
            Touch::Selector(_)
            | Touch::NewVolume(_)
            | Touch::Node(..)
            | Touch::Image(_)
            | Touch::SpareImage(_) => true,
            Touch::Endpoint { list, from, to } => self.is_own_endpoint(list, from, to),
            Touch::Root | Touch::MembersOn(_) => false,
        };
        if is_related {
            Vec::new()
        } else {
            vec![touch.to_string()]
        }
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

    fn is_mounted(&self, claim: &str) -> bool {
        self.pods()
            .flat_map(|pod| &pod.claims)
            .any(|(_, name)| name.0 == claim)
    }

    /// Whether a PV refers to a PVC of a member, or to the temporary PVC of its copy.
    fn is_own_volume(&self, volume: &Volume) -> bool {
        let Some(claim) = &volume.claim else {
            return false;
        };
        let original = original_claim(claim.name.as_str());
        claim.namespace == self.workload.meta.namespace && self.is_own_claim(original)
    }

    fn may_change_volume(&self, name: &str, claim: Option<&str>) -> bool {
        let volumes = &self.snapshot.volumes;
        let Some(volume) = volumes.iter().find(|volume| volume.meta.name == name) else {
            return self.has_all_volumes;
        };
        let bound_to = volume.claim.as_ref().map(|found| found.name.as_str());
        self.is_own_volume(volume) && (claim.is_none() || claim == bound_to)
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

    /// Whether a Service selects a member, and leads nowhere else.
    fn is_own_service(&self, name: &str) -> bool {
        let services = &self.snapshot.services;
        let Some(service) = services.iter().find(|service| service.meta.name == name) else {
            return false;
        };
        let is_own = |pod: &Pod| self.pods().any(|own| own.meta.uid == pod.meta.uid);
        if !self.pods().any(|pod| service.selects(pod))
            || Recipient::service(self.snapshot, service, is_own).is_none()
        {
            return false;
        }

        // This snapshot may lack other pods that the Service selects, but it has their endpoints.
        let is_member = |endpoint: &Endpoint| match &endpoint.pod {
            Some(pod) => self.set_of(pod.as_str()).is_some(),
            None => endpoint.addresses.iter().all(|ip| self.has_address(ip)),
        };
        self.snapshot
            .endpoints
            .iter()
            .filter(|endpoint| endpoint.service == name && endpoint.written.is_none())
            .all(is_member)
    }

    /// Whether an address is that of a member, or of a Service of the members. Only the default
    /// cluster domain is known.
    fn is_own_host(&self, address: &str) -> bool {
        if address.parse::<std::net::IpAddr>().is_ok() {
            return self.has_address(address);
        }

        let host = address
            .rsplit_once(':')
            .filter(|(_, port)| port.parse::<u16>().is_ok())
            .map_or(address, |(host, _)| host);
        // Other domains are looked up on the internet if the pod is down: `db-0.db.shop` is in the
        // top-level domain `shop`.
        let domain = format!(".{}.svc", self.workload.meta.namespace);
        let qualified = ["", ".cluster.local", ".cluster.local."]
            .iter()
            .find_map(|end| host.strip_suffix(&format!("{domain}{end}")));
        let name = qualified.unwrap_or(host);
        if self.is_own_service(name) || self.has_address(host.trim_matches(['[', ']'])) {
            return true;
        }

        // A pod has no DNS record under its name alone.
        let Some((pod, service)) = name.split_once('.') else {
            return false;
        };
        let Some(set) = self.set_of(pod) else {
            return false;
        };
        if service.is_empty() || service != set.service {
            return false;
        }

        // Without such a pod, a Service `db-9` in a namespace `db` answers for `db-9.db`.
        qualified.is_some() || set.has_member(pod) || self.pods().any(|own| own.meta.name == pod)
    }
}
