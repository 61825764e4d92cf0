//! What each effect needs from the cluster. No I/O.
//!
//! The matches are exhaustive, so a new effect or stage does not compile without its preflight.

use k8s_openapi::api::core::v1::Pod;
use serde_json::{Value, json};

use super::objects::{Objects, check_finalizers, foreign_finalizers};
use super::remaining::{Upcoming, Weight};
use crate::cluster::{Pvc, Stored};
use crate::engines;
use crate::execute::effects::migrate::{Side, toleration};
use crate::execute::effects::{elements, hold};
use crate::model::{
    AddressList, FENCE_LABEL, KEEPER_LABEL, Objection, PodName, Rule, helper_pod_name, keeper_name,
};
use crate::phrase::quantity;
use crate::plan::{
    Adoption, AdoptionStage, BoundVolume, DebugStage, DebugTarget, EarlyRoute, Effect,
    EndpointTarget, HelperPod, NewVolume, NextNode, ObjectRef, Plan, RESTORED_PREFIX, Rebinding,
    RecreateStage, Recreation, RelocatedClaim, Relocation, ResizeEffect, RouteStage, Stage,
    WorkloadRef, restored_claim,
};

/// The most members of one step that are checked. A stored run may have any number.
const MAX_SCALED_MEMBERS: usize = 100;

/// A need of an effect.
pub(super) struct Demand<'a> {
    pub(super) source: Upcoming<'a>,
    /// At most that of the effect.
    pub(super) weight: Weight,
    pub(super) need: Need<'a>,
}

pub(super) enum Need<'a> {
    /// The API server must accept a change. The text continues "the request to".
    Change(String, Request<'a>),
    /// The API server must accept a new object, and the quotas must have room for it.
    Creation(Creation<'a>),
    /// The API server must accept this pod from the StatefulSet controller. The admitted pod
    /// replaces the estimate in the [`Self::Takes`] and the [`Self::Room`] that follow.
    NextPod(Value),
    /// The `ConfigMaps` that this pod requires must exist.
    ConfigMaps(Value),
    /// The quotas must have room for an object that has no [`Self::Creation`], such as one
    /// that the StatefulSet controller creates.
    Takes(Kind, Value),
    /// The quotas must have room for the growth of a PVC to this manifest.
    Grows(Value),
    /// The object with this name no longer counts, for quotas and for its node.
    Frees(Kind, String),
    /// A node must have room for this pod.
    Room(Value, Place<'a>),
    /// A PV must still exist after its PVC is deleted.
    LastingVolume(&'a ObjectRef),
    /// Another pod must no longer use the PVC with this name.
    EndOfUse(&'a Stored<Pod>, &'a str),
    /// The mover must be able to set the owners of the files.
    FileOwners(&'a Relocation),
    /// The objects show that a need is not met.
    Unmet(Box<Objection>),
    /// No request can try this in advance.
    Untestable(&'static str),
}

/// The kinds of objects that plans create and delete.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::Display)]
#[strum(serialize_all = "lowercase")]
pub(super) enum Kind {
    Pod,
    Pvc,
}

/// A request that creates no pod and no PVC.
pub(super) enum Request<'a> {
    Patch {
        kind: Kind,
        name: &'a str,
        patch: Value,
    },
    Delete {
        kind: Kind,
        name: &'a str,
        uid: &'a str,
    },
    Evict {
        name: &'a str,
        uid: &'a str,
    },
    /// Retains a PV, and reserves it for its keeper PVC.
    SetAside {
        claim: &'a str,
        volume: &'a ObjectRef,
    },
    /// The same for a PV from outside the database.
    Take {
        claim: &'a str,
        volume: &'a ObjectRef,
    },
    /// Retains a PV, and reserves it for the next PVC of this name.
    Reserve {
        claim: &'a str,
        volume: &'a ObjectRef,
    },
    DeleteVolume {
        volume: &'a ObjectRef,
        orphaned: bool,
    },
    Scale {
        from: u32,
        to: u32,
    },
    Label {
        pod: &'a Stored<Pod>,
        key: &'a str,
        to: Option<&'a str>,
    },
    Annotate {
        key: &'a str,
        value: &'a str,
    },
    FreezeRollout {
        set: &'a WorkloadRef,
        frozen: bool,
    },
    SetTemplate {
        set: &'a WorkloadRef,
        from: &'a str,
        to: &'a str,
    },
    Resize(&'a ResizeEffect),
    Publish(&'a EarlyRoute),
    Snapshot {
        claim: &'a Pvc,
        class: &'a str,
    },
    Selector {
        service: &'a ObjectRef,
        key: &'a str,
        from: &'a str,
        to: &'a str,
    },
    Endpoint {
        list: &'a AddressList,
        from: &'a EndpointTarget,
        to: &'a EndpointTarget,
    },
    Cordon {
        node: &'a ObjectRef,
        cordoned: bool,
    },
    /// Reserves the target node of a migration, or ends that.
    Taint {
        node: &'a ObjectRef,
        add: bool,
    },
    OutOfService {
        node: &'a ObjectRef,
        tainted: bool,
        member: &'a PodName,
    },
}

/// A pod or a PVC that this program creates.
#[derive(Clone, Copy)]
pub(super) enum Creation<'a> {
    HelperPod(&'a HelperPod),
    CopyPod(&'a Relocation, Side),
    DebugPod(&'a DebugTarget, DebugStage),
    /// The PVC for the copy that `debug` makes of this one.
    SavedClaim(&'a DebugTarget, &'a Pvc),
    CopyClaim {
        relocation: &'a Relocation,
        relocated: &'a RelocatedClaim,
        old: &'a Pvc,
    },
    Restored {
        snapshot: &'a ObjectRef,
        own: &'a Pvc,
    },
    Keeper {
        claim: &'a Pvc,
        volume: &'a ObjectRef,
    },
    NextClaim {
        old: &'a Pvc,
        volume: &'a ObjectRef,
        change: Option<&'a NewVolume>,
    },
}

impl Creation<'_> {
    pub(super) fn kind(&self) -> Kind {
        match self {
            Self::HelperPod(_) | Self::CopyPod(..) | Self::DebugPod(..) => Kind::Pod,
            Self::SavedClaim(..)
            | Self::CopyClaim { .. }
            | Self::Restored { .. }
            | Self::Keeper { .. }
            | Self::NextClaim { .. } => Kind::Pvc,
        }
    }
}

/// Where the next pod of a member can run.
#[derive(Clone, Copy)]
pub(super) enum Place<'a> {
    /// On any node that reaches its volumes.
    OwnVolumes,
    /// The same, without its current node.
    Elsewhere,
    /// On any node that reaches its next volumes.
    OtherVolumes(&'a Rebinding),
    /// On any node that reaches the PV which this PVC adopts.
    Adopted {
        claim: &'a str,
        volume: &'a str,
    },
    Node(&'a str),
}

/// The needs of effects, in their order.
pub(super) fn of<'a>(effects: &[Upcoming<'a>], objects: &'a Objects) -> Vec<Demand<'a>> {
    let mut demands = Vec::new();
    for source in effects {
        let mut needs = Needs {
            source: *source,
            weight: source.weight,
            objects,
            demands: Vec::new(),
        };
        needs.effect();
        if source.is_way_back {
            // The way back restores a state that has its quota and its room. Its patches would
            // change nothing yet, so only its PVCs and their volumes can be tried.
            needs.demands.retain(|demand| {
                matches!(
                    demand.need,
                    Need::Creation(Creation::NextClaim { .. }) | Need::LastingVolume(_)
                )
            });
        }
        demands.append(&mut needs.demands);
    }
    demands
}

/// Collects the needs of one effect. A missing object has none: either an earlier attempt has
/// deleted it, or the checks of the step report it.
struct Needs<'a> {
    source: Upcoming<'a>,
    weight: Weight,
    objects: &'a Objects,
    demands: Vec<Demand<'a>>,
}

impl<'a> Needs<'a> {
    fn effect(&mut self) {
        match self.source.effect {
            Effect::SetReplicas { from, to } => self.scale(*from, *to),
            Effect::Command { .. }
            | Effect::Poll { .. }
            | Effect::Pipe { .. }
            | Effect::PipeToNewPod { .. }
            | Effect::Coordinate { .. }
            | Effect::Poolers { .. } => self.command(),
            Effect::SetServiceSelector {
                service,
                key,
                from,
                to,
            } => {
                self.request(Request::Selector {
                    service,
                    key,
                    from,
                    to,
                });
            }
            Effect::ReplaceEndpoint { list, from, to, .. } => {
                self.request(Request::Endpoint { list, from, to });
            }
            Effect::EarlyRoute { stage, route } => {
                // Without it, clients only wait longer.
                if *stage == RouteStage::Open {
                    self.weight = Weight::Advisory;
                    self.request(Request::Publish(route));
                }
            }
            Effect::Label { pod, key, to, .. } => {
                if let Some(pod) = self.objects.pod(&pod.name) {
                    self.request(Request::Label {
                        pod,
                        key,
                        to: to.as_deref(),
                    });
                }
            }
            Effect::Annotate { key, value } => self.request(Request::Annotate { key, value }),
            Effect::FreezeRollout { set, frozen } => {
                self.request(Request::FreezeRollout {
                    set,
                    frozen: *frozen,
                });
            }
            Effect::SetTemplate { set, from, to } => {
                self.request(Request::SetTemplate { set, from, to });
            }
            Effect::Resize(effect) => self.resize(effect),
            Effect::SnapshotClaims { claims } => {
                for (planned, class) in claims {
                    if let Some(claim) = self.objects.claim(&planned.name) {
                        let action = format!("snapshot pvc/{}", planned.name);
                        self.add(Need::Change(action, Request::Snapshot { claim, class }));
                    }
                }
            }
            Effect::DeleteClaim { claim } => self.delete(Kind::Pvc, &claim.name),
            Effect::SetAside { volumes, .. } => {
                for BoundVolume { claim, volume } in volumes {
                    self.add(Need::LastingVolume(volume));
                    self.set_aside(&claim.name, volume);
                    self.keeper(&claim.name, volume, Weight::Advisory);
                    self.delete(Kind::Pvc, &claim.name);
                }
            }
            Effect::DeleteVolume { volume, orphaned } => {
                self.request(Request::DeleteVolume {
                    volume,
                    orphaned: *orphaned,
                });
                let objects = self.objects;
                for claim in &objects.claims {
                    if claim.label(KEEPER_LABEL) == Some(volume.uid.as_str()) {
                        self.delete(Kind::Pvc, claim.name());
                    }
                }
            }
            Effect::Cordon { node, cordoned } => {
                self.request(Request::Cordon {
                    node,
                    cordoned: *cordoned,
                });
            }
            Effect::OutOfService {
                node,
                tainted,
                member,
            } => {
                self.request(Request::OutOfService {
                    node,
                    tainted: *tainted,
                    member,
                });
            }
            Effect::Hold { member } => self.hold(member),
            Effect::Release { member, .. } => self.release(member),
            Effect::Fence {
                member,
                volumes,
                fenced: true,
            } => self.fence(member, volumes),
            Effect::Fence {
                member,
                volumes,
                fenced: false,
            } => {
                for bound in volumes {
                    self.reserve(&bound.claim.name, &bound.volume);
                }
                if self.source.plan.stopped_member_copy().is_none() {
                    self.release(member);
                }
            }
            Effect::Adopt(adoption) => self.adopt(adoption),
            Effect::Rebind(rebinding) => self.rebind(rebinding),
            Effect::DeletePod { pod, .. } => {
                self.delete(Kind::Pod, &pod.name);
                // A new pod cannot make a member worse that does not work.
                if self
                    .source
                    .plan
                    .stopped
                    .as_ref()
                    .is_some_and(|stopped| !stopped.is_working)
                    && !is_kept_down(self.source.plan, &pod.name)
                {
                    self.weight = Weight::Advisory;
                }
                self.restart(&pod.name);
            }
            Effect::Evict { pod } => {
                if let Some(found) = self.objects.pod(&pod.name) {
                    self.request(Request::Evict {
                        name: found.name(),
                        uid: found.uid(),
                    });
                }
                self.add(Need::Frees(Kind::Pod, pod.name.clone()));
                self.restart(&pod.name);
            }
            Effect::Relocate { stage, relocation } => self.relocate(*stage, relocation),
            Effect::Debug { stage, target } => self.debug(*stage, target),
            Effect::RunHelperPod(helper) => {
                for bound in helper.volumes.fenced() {
                    self.keeper(&bound.claim.name, &bound.volume, self.weight);
                }
                self.add(Need::Creation(Creation::HelperPod(helper)));
                self.command();
            }
            Effect::DeleteHelperPod { helper, .. } => self.delete(Kind::Pod, helper),
            Effect::Wait { .. } | Effect::TestEviction { .. } | Effect::FormerTaint { .. } => {}
        }
    }

    fn debug(&mut self, stage: DebugStage, target: &'a DebugTarget) {
        let helper = helper_pod_name(&target.member);
        match stage {
            DebugStage::Shell => return self.command(),
            DebugStage::Discard => return self.delete(Kind::Pod, &helper),
            DebugStage::Open => {}
            DebugStage::Save | DebugStage::Restore => {
                let objects = self.objects;
                for ObjectRef { name, .. } in &target.claims {
                    if let Some(claim) = objects.claim(name) {
                        self.add(Need::Creation(Creation::SavedClaim(target, claim)));
                    }
                    for pod in objects.other_users(name, target.member.as_str(), self.source.plan) {
                        self.add(Need::EndOfUse(pod, name));
                    }
                }
            }
        }
        self.delete(Kind::Pod, &helper);
        self.add(Need::Creation(Creation::DebugPod(target, stage)));
    }

    fn relocate(&mut self, stage: Stage, relocation: &'a Relocation) {
        let member = relocation.member.as_str();
        match stage {
            Stage::Prepare => self.prepare(relocation),
            // The reader mounts the keepers.
            Stage::Finish if relocation.is_of_stopped_member() => {
                for relocated in &relocation.claims {
                    self.keeper(&relocated.claim.name, &relocated.volume, self.weight);
                }
            }
            Stage::DeleteReader => self.delete(Kind::Pod, &relocation.reader_pod()),
            Stage::Copy | Stage::Measure | Stage::Finish => {
                self.add(Need::Untestable("the connection between the copy pods"));
            }
            Stage::Cordon => {
                self.request(Request::Cordon {
                    node: &relocation.source.node,
                    cordoned: true,
                });
            }
            Stage::AllowReturn => {
                self.request(Request::Cordon {
                    node: &relocation.source.node,
                    cordoned: false,
                });
            }
            Stage::Reserve => {
                let node = &relocation.target.node;
                if relocation.taints() {
                    self.add(Need::Change(
                        format!("taint node/{}", node.name),
                        Request::Taint { node, add: true },
                    ));
                }
                self.delete_writer(relocation);
            }
            Stage::Unreserve => {
                self.request(Request::Taint {
                    node: &relocation.target.node,
                    add: false,
                });
            }
            Stage::Discard => {
                self.delete(Kind::Pod, &relocation.reader_pod());
                self.delete_writer(relocation);
            }
            Stage::Swap => {
                self.delete(Kind::Pod, &relocation.reader_pod());
                for relocated in &relocation.claims {
                    // The new PV may not exist yet, so the old one stands in for it.
                    let volume = &relocated.volume;
                    self.replace(
                        member,
                        &relocated.claim.name,
                        volume,
                        relocated.new.as_ref(),
                    );
                    self.set_aside(&relocated.claim.name, volume);
                    if !relocation.is_absent {
                        self.add(Need::LastingVolume(volume));
                    }
                }
                if relocation.taints() {
                    self.tolerate_taint(member);
                }
                if !relocation.is_of_stopped_member() {
                    self.start(member, Place::Node(&relocation.target.node.name));
                }
            }
            Stage::SwapBack if relocation.is_of_stopped_member() => {}
            Stage::SwapBack => {
                for relocated in &relocation.claims {
                    let name = &relocated.claim.name;
                    let current = self.objects.claim(name).map(Pvc::volume_name);
                    if self.source.is_way_back || current != Some(relocated.volume.name.as_str()) {
                        self.replace(member, name, &relocated.volume, None);
                    }
                }
                self.start(member, Place::Node(&relocation.source.node.name));
            }
            Stage::Finalize => {
                for relocated in &relocation.claims {
                    self.keeper(&relocated.claim.name, &relocated.volume, Weight::Advisory);
                }
            }
            // These stages change the reclaim policy and the labels of PVs, as the swap does.
            Stage::Protect | Stage::Unprotect | Stage::AwaitMember => {}
        }
    }

    fn add(&mut self, need: Need<'a>) {
        self.add_with(need, self.weight);
    }

    fn add_with(&mut self, need: Need<'a>, weight: Weight) {
        self.demands.push(Demand {
            source: self.source,
            weight,
            need,
        });
    }

    /// Adds the request that the text of the effect describes.
    fn request(&mut self, request: Request<'a>) {
        self.add(Need::Change(self.source.effect.to_string(), request));
    }

    fn patch(&mut self, verb: &str, kind: Kind, name: &'a str, patch: Value) {
        let action = format!("{verb} {kind}/{name}");
        self.add(Need::Change(action, Request::Patch { kind, name, patch }));
    }

    fn delete(&mut self, kind: Kind, name: &str) {
        let objects = self.objects;
        let request = match kind {
            Kind::Pod => objects.pod(name).map(|pod| Request::Delete {
                kind,
                name: pod.name(),
                uid: pod.uid(),
            }),
            Kind::Pvc => objects.claim(name).map(|claim| Request::Delete {
                kind,
                name: claim.name(),
                uid: claim.uid(),
            }),
        };
        if let Some(request) = request {
            self.add(Need::Change(format!("delete {kind}/{name}"), request));
        }
        self.add(Need::Frees(kind, name.to_owned()));
    }

    /// The probes from which the plan was made have logged in to each server by a new connection.
    /// The connections between the members may be older than their passwords.
    fn command(&mut self) {
        self.add(Need::Untestable("commands in containers"));
        let plan = self.source.plan;
        let has_probe = engines::by_name(&plan.engine)
            .is_some_and(|engine| engine.precondition_probe.is_some());
        // Without a primary, the probe has no server to log in to.
        let are_logins_tested = has_probe && !plan.ends_outage();
        if plan.new_primary().is_some() && !are_logins_tested {
            self.add(Need::Untestable("new logins of members to each other"));
        }
    }

    fn scale(&mut self, from: u32, to: u32) {
        let Some(set) = self.objects.set(self.source.plan.workload.name.as_str()) else {
            return;
        };
        // A dry run does not see the replicas that earlier steps set.
        let current = set.stored.replicas().unsigned_abs();
        self.request(Request::Scale { from: current, to });

        for index in (to..from).take(MAX_SCALED_MEMBERS) {
            self.removable_pod(&set.member(index.into()));
        }
        for index in (from..to).take(MAX_SCALED_MEMBERS) {
            let member = set.member(index.into());
            for (name, template) in set.claim_templates(&member) {
                self.new_claim(&name, template);
            }
            if let Some(pod) = self.next_pod(&member) {
                self.config_maps(&member);
                // No member is down while an autoscaler adds a node.
                self.add_with(Need::Room(pod, Place::OwnVolumes), Weight::Advisory);
            }
        }
    }

    fn resize(&mut self, effect: &'a ResizeEffect) {
        self.request(Request::Resize(effect));
        if let ResizeEffect::Claims { claims, bytes } = effect {
            for planned in claims {
                if let Some(claim) = self.objects.claim(&planned.name) {
                    let mut grown = claim.json().clone();
                    grown["spec"]["resources"]["requests"]["storage"] = json!(quantity(*bytes));
                    self.add(Need::Grows(grown));
                }
            }
        }
        if let ResizeEffect::Recreate(RecreateStage::CreateClaims, recreation) = effect {
            self.new_claims(recreation);
        }
        if !matches!(effect, ResizeEffect::Recreate(RecreateStage::Replace, _)) {
            return;
        }
        let objects = self.objects;
        for pod in &objects.pods {
            if pod.is_owned_by(&self.source.plan.workload.uid)
                && let Some(objection) = objects.check_not_held(pod.name())
            {
                let objection =
                    objection.requirement("the new StatefulSet would not adopt a terminating pod");
                self.add(Need::Unmet(Box::new(objection)));
            }
        }
    }

    /// The PVC of a renamed template counts beside the old one, until the pod is replaced.
    fn new_claims(&mut self, recreation: &Recreation) {
        let set = &self.source.plan.workload;
        for (from, to) in recreation.renamed_claims(set) {
            if let Some(old) = self.objects.claim(&from) {
                self.new_claim(&to, old.json());
            }
        }
        for (name, template) in recreation.added_claims(set) {
            self.new_claim(&name, template);
        }
    }

    fn new_claim(&mut self, name: &str, template: &Value) {
        let claim = json!({"metadata": {"name": name}, "spec": template["spec"]});
        self.add(Need::Takes(Kind::Pvc, claim));
    }

    /// A deleted pod must disappear, unless the plan deals with its hold or its fence.
    fn removable_pod(&mut self, member: &str) {
        let plan = self.source.plan;
        // A failover or a repair relies on the fences of earlier runs.
        if is_kept_down(plan, member) || plan.ends_outage() {
            return;
        }
        if let Some(objection) = self.objects.check_not_held(member) {
            self.add_with(Need::Unmet(Box::new(objection)), self.source.weight);
        }
    }

    fn hold(&mut self, member: &PodName) {
        let Some(pod) = self.objects.pod(member.as_str()) else {
            return;
        };
        // A terminating pod takes no new finalizer.
        if pod.is_terminating() {
            return;
        }

        // The kubelet may change the pod before the dry run.
        let mut patch = hold::patch(pod, self.source.plan);
        if let Some(metadata) = patch["metadata"].as_object_mut() {
            metadata.remove("resourceVersion");
        }
        self.patch("add a finalizer to", Kind::Pod, pod.name(), patch);
    }

    fn fence(&mut self, member: &PodName, volumes: &'a [BoundVolume]) {
        if volumes.is_empty() {
            self.hold(member);

            // The fence force-deletes a terminating pod, and puts the finalizer on the next one.
            let pod = self.objects.pod(member.as_str());
            if pod.is_none_or(|pod| pod.is_terminating() && !hold::is_held_or_fenced(pod)) {
                self.next_pod(member.as_str());
            }
        }
        for BoundVolume { claim, volume } in volumes {
            self.set_aside(&claim.name, volume);
            let patch = json!({"metadata": {"annotations": {FENCE_LABEL: "fenced"}}});
            self.patch("annotate", Kind::Pvc, &claim.name, patch);
            self.keeper(&claim.name, volume, Weight::Advisory);
        }
    }

    fn set_aside(&mut self, claim: &'a str, volume: &'a ObjectRef) {
        self.add(Need::Change(
            rebinding_of(volume),
            Request::SetAside { claim, volume },
        ));
    }

    fn reserve(&mut self, claim: &'a str, volume: &'a ObjectRef) {
        self.add(Need::Change(
            rebinding_of(volume),
            Request::Reserve { claim, volume },
        ));
    }

    fn keeper(&mut self, claim: &str, volume: &'a ObjectRef, weight: Weight) {
        if let Some(claim) = self.objects.claim(claim) {
            self.add_with(Need::Creation(Creation::Keeper { claim, volume }), weight);
        }
    }

    fn rebind(&mut self, rebinding: &'a Rebinding) {
        for rebound in &rebinding.claims {
            let name = &rebound.name;
            if self.objects.claim(name).is_some_and(Pvc::is_terminating) {
                let objection = Rule::Claim.permanent(format!("pvc/{name} is terminating"));
                self.add(Need::Unmet(Box::new(objection)));
            }
            self.add(Need::LastingVolume(&rebound.to));
            self.set_aside(name, &rebound.from);
            self.replace(rebinding.member.as_str(), name, &rebound.to, None);

            // The replacement also waits for the users of the PVC that has the next volume now.
            let objects = self.objects;
            for claim in &objects.claims {
                if claim.volume_name() == rebound.to.name && claim.name() != name.as_str() {
                    for pod in objects.other_users(
                        claim.name(),
                        rebinding.source.as_str(),
                        self.source.plan,
                    ) {
                        self.add(Need::EndOfUse(pod, claim.name()));
                    }
                }
            }

            // In a failover, the fence of the failed primary has asked for this keeper already.
            if rebinding.fenced && !self.source.plan.ends_outage() {
                self.keeper(name, &rebound.to, Weight::Advisory);
            }
        }
    }

    fn adopt(&mut self, adoption: &'a Adoption) {
        let member = adoption.member.as_str();
        let claim = adoption.claim.as_str();
        let objects = self.objects;
        match &adoption.stage {
            AdoptionStage::Restore { snapshot } => {
                if let Some(own) = objects.claim(claim)
                    && objects.claim(restored_claim(snapshot).as_str()).is_none()
                {
                    self.add(Need::Creation(Creation::Restored { snapshot, own }));
                }
            }
            AdoptionStage::Discard { snapshot } => {
                self.delete(Kind::Pvc, restored_claim(snapshot).as_str());
            }
            AdoptionStage::Take { volume, .. } => {
                self.request(Request::Take { claim, volume });
                for former in &objects.claims {
                    if former.volume_name() == volume.name
                        && former.name().starts_with(RESTORED_PREFIX)
                    {
                        self.delete(Kind::Pvc, former.name());
                    }
                }
                self.keeper(claim, volume, self.weight);
            }
            AdoptionStage::Return { volume } => {
                self.delete(Kind::Pvc, &keeper_name(claim, &volume.name));
            }
            AdoptionStage::Stop => {
                self.hold(&adoption.member);
                self.delete(Kind::Pod, member);
            }
            AdoptionStage::Swap { from, to, .. } => {
                if let Some(to) = to {
                    self.add(Need::LastingVolume(to));
                    self.replace(member, claim, to, None);
                    self.delete(Kind::Pvc, &keeper_name(claim, &to.name));
                }
                if let Some(from) = from {
                    self.add(Need::LastingVolume(from));
                    self.set_aside(claim, from);
                    self.keeper(claim, from, Weight::Advisory);
                }
            }
        }
    }

    /// A PVC is deleted, and created again with `volume`.
    fn replace(
        &mut self,
        member: &str,
        name: &'a str,
        volume: &'a ObjectRef,
        change: Option<&'a NewVolume>,
    ) {
        self.reserve(name, volume);
        let Some(old) = self.objects.claim(name) else {
            return;
        };
        if let Some(objection) = check_finalizers(old) {
            self.add(Need::Unmet(Box::new(objection)));
        }
        for pod in self.objects.other_users(name, member, self.source.plan) {
            self.add(Need::EndOfUse(pod, name));
        }

        self.delete(Kind::Pvc, name);
        let patch = json!({"metadata": {"finalizers": foreign_finalizers(old)}});
        self.patch("remove a finalizer from", Kind::Pvc, name, patch);
        self.add(Need::Creation(Creation::NextClaim {
            old,
            volume,
            change,
        }));
    }

    fn prepare(&mut self, relocation: &'a Relocation) {
        // If a quota is full, the keepers of a fenced member make room for its new volumes.
        for relocated in &relocation.claims {
            let keeper = keeper_name(&relocated.claim.name, &relocated.volume.name);
            let is_unused = self
                .objects
                .other_users(&keeper, relocation.member.as_str(), self.source.plan)
                .is_empty();
            if relocation.was_fenced && relocated.has_volume() && is_unused {
                self.add(Need::Frees(Kind::Pvc, keeper));
            }
        }

        for relocated in &relocation.claims {
            if let Some(old) = self.objects.claim(&relocated.claim.name) {
                self.add(Need::Creation(Creation::CopyClaim {
                    relocation,
                    relocated,
                    old,
                }));
            }
        }
        self.add(Need::Creation(Creation::CopyPod(relocation, Side::Writer)));
        if !relocation.empty {
            self.add(Need::Creation(Creation::CopyPod(relocation, Side::Reader)));
            self.add(Need::FileOwners(relocation));
        }
    }

    fn delete_writer(&mut self, relocation: &Relocation) {
        self.delete(Kind::Pod, &relocation.writer_pod());
        for relocated in &relocation.claims {
            self.delete(Kind::Pvc, &relocated.copy_claim_name());
        }
    }

    /// The current pod stands in for the next one, which must tolerate the taint of the target.
    fn tolerate_taint(&mut self, member: &str) {
        let Some(pod) = self.objects.pod(member) else {
            return;
        };
        let mut tolerations: Vec<Value> = elements(&pod.json()["spec"]["tolerations"])
            .cloned()
            .collect();
        tolerations.push(toleration(
            &self.source.plan.original_run().relocation_taint(),
        ));
        let patch = json!({"spec": {"tolerations": tolerations}});
        self.patch("add a toleration to", Kind::Pod, pod.name(), patch);
    }

    /// The controller replaces a deleted pod at once, unless another step keeps the member down.
    fn restart(&mut self, member: &str) {
        self.removable_pod(member);
        let plan = self.source.plan;
        if is_kept_down(plan, member) || stays_down(plan, member) {
            return;
        }
        match plan.stopped.as_ref().map(|stopped| stopped.next_node) {
            Some(NextNode::Cordoned) => {
                self.next_pod(member);
                self.config_maps(member);
            }
            Some(NextNode::Other) => self.start(member, Place::Elsewhere),
            Some(NextNode::Any) | None => self.start(member, Place::OwnVolumes),
        }
    }

    fn release(&mut self, member: &PodName) {
        let plan = self.source.plan;
        if let Some(place) = place_after_adoption(plan, member) {
            self.start(member.as_str(), place);
            return;
        }

        let has_pod = self
            .objects
            .pod(member.as_str())
            .is_some_and(|pod| !pod.is_terminating());
        let keeps_pod = has_pod && !plan.deletes_pod(member) && plan.debug_target().is_none();
        if keeps_pod || stays_down(plan, member.as_str()) {
            return;
        }
        let place = match plan
            .rebindings()
            .find(|(_, rebinding)| rebinding.member == *member)
        {
            Some((_, rebinding)) => Place::OtherVolumes(rebinding),
            None => Place::OwnVolumes,
        };
        self.start(member.as_str(), place);
    }

    fn start(&mut self, member: &str, place: Place<'a>) {
        // After a failover, clients need only the new primary.
        let plan = self.source.plan;
        if plan.ends_outage()
            && plan
                .new_primary()
                .is_some_and(|primary| primary.as_str() != member)
        {
            self.weight = Weight::Advisory;
        }
        if let Some(pod) = self.next_pod(member) {
            self.config_maps(member);
            // An autoscaler adds a node only once the pod is pending.
            let weight = if matches!(place, Place::Elsewhere) {
                self.weight_of_delay(member)
            } else {
                self.weight
            };
            self.add_with(Need::Room(pod, place), weight);
        }
    }

    /// Only those of the template: a webhook may create its own together with the pod.
    fn config_maps(&mut self, member: &str) {
        if let Some(set) = self.objects.set_of(member) {
            self.add(Need::ConfigMaps(set.next_pod(member)));
        }
    }

    /// The weight of an obstacle that usually only delays the next pod. Clients do not wait for a
    /// replica that only restarts.
    fn weight_of_delay(&self, member: &str) -> Weight {
        let plan = self.source.plan;
        let is_replica = plan
            .stopped
            .as_ref()
            .is_some_and(|stopped| !stopped.is_primary);
        if is_replica && !is_kept_down(plan, member) && self.objects.has_several_members() {
            return Weight::Advisory;
        }
        self.weight
    }

    /// The controller creates a pod for a member. Returns an estimate of that pod.
    fn next_pod(&mut self, member: &str) -> Option<Value> {
        let objects = self.objects;
        let set = objects.set_of(member)?;
        if set.stored.is_terminating() {
            let reason = format!("statefulset/{} is being deleted", set.stored.name());
            self.add(Need::Unmet(Box::new(Rule::Deleting.permanent(reason))));
        }
        if let Some(objection) = objects.check_pod_finalizers(member) {
            self.add_with(
                Need::Unmet(Box::new(objection)),
                self.weight_of_delay(member),
            );
        }

        let manifest = set.next_pod(member);
        let estimate = objects.estimated_pod(&manifest);
        self.add(Need::NextPod(manifest));
        self.add(Need::Frees(Kind::Pod, member.to_owned()));
        self.add(Need::Takes(Kind::Pod, estimate.clone()));
        self.add(Need::Untestable(
            "the start of new pods (images, Secrets, configuration)",
        ));
        Some(estimate)
    }
}

/// `None` unless the plan stops the member for an adoption or for its undo.
fn place_after_adoption<'a>(plan: &'a Plan, member: &PodName) -> Option<Place<'a>> {
    let mut place = None;
    for step in plan.steps() {
        if let Effect::Adopt(adoption) = &step.effect
            && adoption.member == *member
        {
            if let AdoptionStage::Swap { to, .. } = &adoption.stage {
                return Some(Place::Adopted {
                    claim: adoption.claim.as_str(),
                    volume: &to.as_ref()?.name,
                });
            }
            if adoption.stage == AdoptionStage::Stop {
                place = Some(Place::OwnVolumes);
            }
        }
    }
    place
}

fn rebinding_of(volume: &ObjectRef) -> String {
    format!(
        "change the claimRef and the reclaim policy of pv/{}",
        volume.name
    )
}

/// Whether a step other than the deletion of its pod decides when a member starts.
fn is_kept_down(plan: &Plan, member: &str) -> bool {
    plan.steps().any(|step| {
        let keeps_down = matches!(
            step.effect,
            Effect::Hold { .. }
                | Effect::Release { .. }
                | Effect::Fence { .. }
                | Effect::Relocate { .. }
        );
        keeps_down && step.effect.members().contains(&member)
    })
}

fn stays_down(plan: &Plan, member: &str) -> bool {
    plan.left_down
        .iter()
        .any(|down| down.pod.as_str() == member)
}
