//! The effects that a plan may send, and the objects that they touch. The screen, the check of the
//! scope and the executor all take them from here.

use std::collections::BTreeSet;
use std::fmt;

use itertools::Itertools;

use super::{
    BoundVolume, Effect, EndpointTarget, HelperPod, HelperVolumes, Operation, Plan, Process,
    Progress, Relocation, ResizeEffect, Run, Sequence, Stage, Step, Undo,
};
use crate::model::{AddressList, PodName, kept_claim};

/// Something that an effect changes or uses, besides the StatefulSets of its plan and their
/// [members](Effect::members).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Touch<'p> {
    /// A command in a pod, or in the helper pod of that member.
    Command {
        pod: &'p str,
        operation: &'p Operation,
    },
    /// A PVC that is changed, deleted or mounted.
    Claim(&'p str),
    /// A PVC of which only a snapshot is taken.
    SnapshotSource(&'p str),
    /// A PV, with the PVC that it must belong to if it never changes its member.
    Volume {
        name: &'p str,
        claim: Option<&'p str>,
    },
    /// The PV of the temporary PVC for this one. Only the cluster has its name.
    NewVolume(&'p str),
    Node(&'p str, NodeUse<'p>),
    /// An image other than that of the member.
    Image(&'p str),
    /// An image that is used only if the ones before it have no shell.
    SpareImage(&'p str),
    /// A helper pod that runs as root, although the member may not.
    Root,
    /// The selector of a Service, or whether that includes pods which are not ready.
    Selector(&'p str),
    /// An address of a Service without selector.
    Endpoint {
        list: &'p AddressList,
        from: &'p EndpointTarget,
        to: &'p EndpointTarget,
    },
    /// The members of all databases on a node.
    MembersOn(&'p str),
}

/// What an effect does with a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeUse<'p> {
    /// Cordons it, or reads its volumes.
    Change,
    Uncordon,
    /// Lets a member be scheduled there again, even if another user has cordoned it.
    Return,
    /// Lets the scheduler place a copy pod there.
    Schedule,
    /// Taints it for a member, or starts a pod there without the scheduler.
    Reserve,
    /// Adds the out-of-service taint.
    OutOfService,
    /// Removes the out-of-service taint that was added for a member.
    ReturnToService(&'p PodName),
    /// Nothing that needs a proof in advance, such as the removal of the run's own taint.
    Mention,
}

impl fmt::Display for Touch<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Command { pod, .. } => write!(f, "pod/{pod}"),
            Self::Claim(name) | Self::SnapshotSource(name) => write!(f, "pvc/{name}"),
            Self::Volume { name, .. } => write!(f, "pv/{name}"),
            Self::NewVolume(claim) => write!(f, "the new PV for pvc/{claim}"),
            Self::Node(name, _) => write!(f, "node/{name}"),
            Self::Image(image) | Self::SpareImage(image) => write!(f, "the image {image}"),
            Self::Root => f.write_str("a helper pod that runs as root"),
            Self::Selector(service) => write!(f, "service/{service}"),
            Self::Endpoint { list, from, to } => {
                write!(
                    f,
                    "the address {} and that of {} in {list}",
                    from.address, to.pod.name
                )
            }
            Self::MembersOn(node) => write!(f, "other members of a node ({node})"),
        }
    }
}

/// All that follows from the confirmation of a plan.
#[derive(Clone, Debug, Default)]
pub struct Footprint<'p> {
    /// The effects of the steps that may be sent.
    pub steps: Vec<&'p Effect>,
    /// The effects that revert single steps.
    pub reversals: Vec<&'p Effect>,
    /// The effects that an undo adds to those: the way back, and its last step.
    pub additions: Vec<&'p Effect>,
    /// The member whose pod a step or an undo may create.
    pub created_pod: Option<&'p PodName>,
    pub sequence: Option<&'p Sequence>,
}

impl<'p> Footprint<'p> {
    /// The effects that an undo may send.
    pub fn undo(&self) -> Vec<&'p Effect> {
        self.reversals
            .iter()
            .chain(&self.additions)
            .copied()
            .collect()
    }

    pub fn effects(&self) -> Vec<&'p Effect> {
        [self.steps.clone(), self.undo()].concat()
    }
}

/// Lists what these effects touch.
pub fn touches<'p>(effects: &[&'p Effect]) -> Vec<Touch<'p>> {
    effects.iter().copied().flat_map(Effect::touches).collect()
}

impl Plan {
    /// The footprint of all steps.
    pub fn footprint(&self) -> Footprint<'_> {
        let mut footprint = Footprint {
            created_pod: self.may_create_pod.as_ref(),
            sequence: self.part_of.as_ref(),
            ..Footprint::default()
        };
        for step in self.steps() {
            footprint.steps.push(&step.effect);
            match &step.undo {
                Undo::Reverse(by) | Undo::PointOfNoReturn { by, .. } => {
                    footprint.reversals.push(&by.effect);
                }
                Undo::NotNeeded { .. } | Undo::Impossible { .. } => {}
            }
        }
        for phase in &self.phases {
            for step in phase
                .undo
                .way_back
                .iter()
                .chain(phase.undo.finally.as_deref())
            {
                footprint.additions.push(&step.effect);
            }
        }
        footprint
    }

    /// The images of its pods and those of its sequence, except the image of the member.
    pub fn images(&self) -> Vec<&str> {
        let mut all = touches(&self.footprint().effects());
        all.extend(self.part_of.iter().flat_map(Sequence::touches));
        let mut images = Vec::new();
        for touch in all {
            if let Touch::Image(image) = touch {
                images.push(image);
            }
        }
        images.into_iter().unique().collect()
    }

    /// The images that its pods get if an earlier one has no shell, in that order.
    pub fn spare_images(&self) -> Vec<&str> {
        let mut images = Vec::new();
        for touch in touches(&self.footprint().effects()) {
            if let Touch::SpareImage(image) = touch {
                images.push(image);
            }
        }
        images.into_iter().unique().collect()
    }
}

impl Run {
    /// The numbers of the steps that the executor may still send, including those that it repeats.
    pub fn sendable(&self) -> BTreeSet<usize> {
        let mut sendable = BTreeSet::new();
        let mut may_repeat_final_copy = false;
        for (index, step) in self.plan.steps().enumerate() {
            if self.progress(index) != Progress::Done || self.is_outdated(step) {
                sendable.insert(index);
                may_repeat_final_copy |= matches!(
                    step.effect,
                    Effect::Relocate {
                        stage: Stage::Reserve | Stage::Swap,
                        ..
                    }
                );
            }
        }
        if may_repeat_final_copy && let Some((finish, _)) = self.plan.stage(Stage::Finish) {
            sendable.extend(finish..self.plan.step_count());
        }
        sendable
    }

    pub fn sendable_steps(&self) -> Vec<&Step> {
        self.sendable()
            .into_iter()
            .filter_map(|index| self.plan.step(index))
            .collect()
    }

    /// The footprint of `resume`, with its automatic undo.
    pub fn footprint(&self) -> Footprint<'_> {
        let mut footprint = self.plan.footprint();
        footprint.steps = self
            .sendable_steps()
            .into_iter()
            .map(|step| &step.effect)
            .collect();
        footprint
    }
}

impl Sequence {
    /// What its runs take from the journal unchecked. All else is planned from the cluster.
    pub fn touches(&self) -> Vec<Touch<'_>> {
        let mut found = Vec::new();
        let copy = match self {
            Self::Rolling(rolling) => rolling.storage.as_ref().map(|storage| &storage.copy),
            Self::Migration { options, .. } => Some(&options.copy),
            Self::Adoption { .. } | Self::Rebuild { .. } => None,
            Self::Drain(drain) => {
                found.push(Touch::MembersOn(drain.node.as_str()));
                Some(&drain.options.copy)
            }
        };
        found.extend(
            copy.and_then(|copy| copy.image.as_deref())
                .map(Touch::Image),
        );
        found
    }
}

impl Effect {
    pub fn touches(&self) -> Vec<Touch<'_>> {
        match self {
            Self::Command { pod, operation, .. } | Self::Poll { pod, operation, .. } => {
                vec![Touch::Command {
                    pod: &pod.name,
                    operation,
                }]
            }
            Self::Pipe { from, into, .. } => vec![of_process(from), of_process(into)],
            Self::PipeToNewPod {
                from,
                member,
                operation,
                ..
            } => {
                let pod = member.as_str();
                vec![of_process(from), Touch::Command { pod, operation }]
            }
            Self::Coordinate {
                trigger, waiter, ..
            } => vec![of_process(trigger), of_process(waiter)],
            Self::Poolers { commands, .. } => commands.iter().map(of_process).collect(),
            Self::RunHelperPod(helper) => of_helper(helper),
            Self::SetServiceSelector { service, .. } => vec![Touch::Selector(&service.name)],
            Self::EarlyRoute { route, .. } => route
                .services
                .iter()
                .map(|service| Touch::Selector(&service.name))
                .collect(),
            Self::ReplaceEndpoint { list, from, to, .. } => {
                vec![Touch::Endpoint { list, from, to }]
            }
            Self::Resize(ResizeEffect::Claims { claims, .. }) => claims
                .iter()
                .map(|claim| Touch::Claim(&claim.name))
                .collect(),
            Self::SnapshotClaims { claims } => claims
                .iter()
                .map(|(claim, _)| Touch::SnapshotSource(&claim.name))
                .collect(),
            Self::DeleteClaim { claim } => vec![Touch::Claim(&claim.name)],
            Self::DeleteVolume { volume, .. } => vec![of_volume(&volume.name)],
            Self::Fence { volumes, .. } | Self::SetAside { volumes, .. } => of_volumes(volumes),
            Self::Adopt(adoption) => adoption.touches(),
            Self::Rebind(rebinding) => {
                let mut found = Vec::new();
                for claim in &rebinding.claims {
                    found.push(Touch::Claim(&claim.name));
                    found.push(of_volume(&claim.from.name));
                    found.push(of_volume(&claim.to.name));
                }
                found
            }
            Self::Cordon { node, cordoned } => {
                let usage = if *cordoned {
                    NodeUse::Change
                } else {
                    NodeUse::Uncordon
                };
                vec![Touch::Node(&node.name, usage)]
            }
            Self::OutOfService {
                node,
                tainted,
                member,
            } => {
                let usage = if *tainted {
                    NodeUse::OutOfService
                } else {
                    NodeUse::ReturnToService(member)
                };
                vec![Touch::Node(&node.name, usage)]
            }
            Self::FormerTaint { node, .. } => vec![Touch::Node(&node.name, NodeUse::Mention)],
            Self::Debug { target, .. } => target.touches(),
            Self::Relocate { stage, relocation } => of_relocation(*stage, relocation),
            Self::SetReplicas { .. }
            | Self::Label { .. }
            | Self::Annotate { .. }
            | Self::FreezeRollout { .. }
            | Self::SetTemplate { .. }
            | Self::Resize(
                ResizeEffect::Recreate(..)
                | ResizeEffect::Pod { .. }
                | ResizeEffect::PodTemplate { .. },
            )
            | Self::Hold { .. }
            | Self::Release { .. }
            | Self::DeletePod { .. }
            | Self::Evict { .. }
            | Self::TestEviction { .. }
            | Self::DeleteHelperPod { .. }
            | Self::Wait { .. } => Vec::new(),
        }
    }
}

fn of_process(process: &Process) -> Touch<'_> {
    Touch::Command {
        pod: &process.pod.name,
        operation: &process.operation,
    }
}

fn of_helper(helper: &HelperPod) -> Vec<Touch<'_>> {
    let mut found = of_volumes(helper.volumes.fenced());
    found.extend(helper.input.iter().map(of_process));
    found.push(Touch::Command {
        pod: helper.member.as_str(),
        operation: &helper.operation,
    });
    if let HelperVolumes::Whole(volume) = &helper.volumes {
        let claim = volume.claim.as_str();
        found.push(Touch::Claim(kept_claim(claim).unwrap_or(claim)));
        found.extend(of_images(volume.image.as_deref(), &volume.spare_images));
        if volume.as_root {
            found.push(Touch::Root);
        }
    }
    if let Some(node) = &helper.node {
        let usage = match helper.volumes {
            // Without a proof, the scheduler chooses the node.
            HelperVolumes::Fenced(_) => NodeUse::Mention,
            HelperVolumes::Replacements | HelperVolumes::Whole(_) | HelperVolumes::First => {
                NodeUse::Reserve
            }
        };
        found.push(Touch::Node(node.as_str(), usage));
    }
    found
}

fn of_volume(name: &str) -> Touch<'_> {
    Touch::Volume { name, claim: None }
}

fn of_volumes(volumes: &[BoundVolume]) -> Vec<Touch<'_>> {
    volumes
        .iter()
        .flat_map(|bound| {
            [
                Touch::Claim(&bound.claim.name),
                of_volume(&bound.volume.name),
            ]
        })
        .collect()
}

fn of_relocation(stage: Stage, relocation: &Relocation) -> Vec<Touch<'_>> {
    let mut found = Vec::new();
    for relocated in &relocation.claims {
        let claim = relocated.claim.name.as_str();
        found.push(Touch::Claim(claim));
        found.push(Touch::Volume {
            name: &relocated.volume.name,
            claim: Some(claim),
        });
        if matches!(
            stage,
            Stage::Prepare | Stage::Copy | Stage::Measure | Stage::Finish | Stage::Discard
        ) {
            found.push(Touch::NewVolume(claim));
        }
    }

    let source = |usage| Touch::Node(&relocation.source.node.name, usage);
    let target = |usage| Touch::Node(&relocation.target.node.name, usage);
    found.extend([source(NodeUse::Mention), target(NodeUse::Mention)]);
    match stage {
        Stage::Cordon => found.push(source(NodeUse::Change)),
        Stage::AllowReturn => found.push(source(NodeUse::Return)),
        Stage::Finish if relocation.is_of_stopped_member() => {
            found.extend([source(NodeUse::Change), target(NodeUse::Schedule)]);
        }
        Stage::Prepare | Stage::Copy | Stage::Measure if !relocation.empty => {
            found.extend([source(NodeUse::Change), target(NodeUse::Schedule)]);
        }
        // `Finish` is still listed when the member has left the source, but runs only while it is
        // held there.
        Stage::Prepare | Stage::Copy | Stage::Measure | Stage::Finish => {
            found.push(target(NodeUse::Schedule));
        }
        Stage::Reserve if relocation.taints() => found.push(target(NodeUse::Reserve)),
        Stage::Reserve
        | Stage::Protect
        | Stage::Unprotect
        | Stage::Discard
        | Stage::DeleteReader
        | Stage::Unreserve
        | Stage::Swap
        | Stage::SwapBack
        | Stage::AwaitMember
        | Stage::Finalize => {}
    }
    found.extend(of_images(
        relocation.image.as_deref(),
        &relocation.spare_images,
    ));
    found
}

fn of_images<'p>(image: Option<&'p str>, spare: &'p [String]) -> impl Iterator<Item = Touch<'p>> {
    let spare = spare.iter().map(|image| Touch::SpareImage(image));
    image.map(Touch::Image).into_iter().chain(spare)
}
