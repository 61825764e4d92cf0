//! Effects, with the same conditions as in `execute/live` and `cluster`.

use kubectl_stateful::execute::SendError;
use kubectl_stateful::model::OUT_OF_SERVICE_TAINT;
use kubectl_stateful::plan::{
    Effect, HelperPod, ObjectRef, Operation, Plan, Relocation, RequiredReads, Stage,
};
use kubectl_stateful::planner::current_pod;

use super::world::{COPY_CLAIM, Claim, Node, Volume, World, number};

pub(super) type Sent = Result<(), SendError>;

pub(super) fn refuse(why: &str) -> Sent {
    Err(SendError::Refused(why.into()))
}

pub(super) fn retry(why: &str) -> Sent {
    Err(SendError::RetryLater(why.into()))
}

fn require(condition: bool, otherwise: &str) -> Sent {
    if condition { Ok(()) } else { refuse(otherwise) }
}

fn uid(object_ref: &ObjectRef) -> u32 {
    number(object_ref.uid.as_str())
}

fn change_entry(entry: &mut Option<String>, from: Option<&String>, to: Option<&String>) -> Sent {
    require(
        [from, to].contains(&entry.as_ref()),
        "another user or controller changed it",
    )?;
    *entry = to.cloned();
    Ok(())
}

/// The memory of a process, which is lost in a crash.
pub(super) struct Process {
    pub(super) plan: Plan,
    pub(super) final_copy_done: bool,
}

impl World {
    pub(super) fn apply(&mut self, effect: &Effect, process: &mut Process) -> Sent {
        let plan = &process.plan;
        match effect {
            Effect::SetReplicas { from, to } => {
                require(
                    self.replicas == *from,
                    "another user or controller changed the replicas",
                )?;
                self.replicas = *to;
            }
            Effect::Annotate { key, value } => {
                drop(self.annotations.insert(key.clone(), value.clone()));
            }
            Effect::Command { pod, operation, .. } | Effect::Poll { pod, operation, .. } => {
                self.run(plan, pod, operation)?;
            }
            Effect::Pipe { from, into, .. } => {
                self.run(plan, &from.pod, &from.operation)?;
                self.run(plan, &into.pod, &into.operation)?;
            }
            Effect::PipeToNewPod {
                from,
                member,
                operation,
                ..
            } => {
                self.run(plan, &from.pod, &from.operation)?;
                self.run_script(number(member.as_str()), operation)?;
            }
            // `send_all` has run the trigger.
            Effect::Coordinate { waiter, .. } => self.run(plan, &waiter.pod, &waiter.operation)?,
            Effect::SetServiceSelector { to, .. } => self.service_target = Some(to.clone()),
            Effect::ReplaceEndpoint { from, to, .. } => {
                require(
                    self.service_target.as_ref() == Some(&from.address),
                    "the address is no longer listed",
                )?;
                self.service_target = Some(to.address.clone());
            }
            Effect::Label {
                pod: object_ref,
                from,
                to,
                ..
            } => {
                self.ensure_same_member(plan, object_ref)?;
                let pod = self.pod(number(&object_ref.name));
                let from = if pod.uid == uid(object_ref) {
                    from.clone()
                } else {
                    pod.role_label.clone()
                };
                change_entry(&mut pod.role_label, from.as_ref(), to.as_ref())?;
            }
            Effect::DeleteClaim { claim } => {
                let Some(found) = self.claims.get_mut(&number(&claim.name)) else {
                    return Ok(());
                };
                require(found.uid == uid(claim), "the PVC was recreated")?;
                found.is_terminating = true;
            }
            Effect::DeleteVolume { volume, .. } => {
                let Some(found) = self.volumes.get(&uid(volume)) else {
                    return Ok(());
                };
                require(self.is_released(found), "the PV is no longer Released")?;
                self.volume(uid(volume))?.has_retain_policy = false;
            }
            Effect::Evict { pod } => {
                self.ensure_same_member(plan, pod)?;
                self.pod(number(&pod.name)).is_terminating = true;
            }
            Effect::DeletePod { pod, .. } => {
                let Some(found) = self.pods.get_mut(&number(&pod.name)) else {
                    return Ok(());
                };
                require(found.uid == uid(pod), "the pod was recreated")?;
                found.is_terminating = true;
            }
            Effect::Cordon { node, cordoned } => {
                require(
                    !(*cordoned && self.node(node).is_cordoned),
                    "the node is already cordoned",
                )?;
                self.node(node).is_cordoned = *cordoned;
            }
            Effect::Fence {
                volumes, fenced, ..
            } => {
                require(self.has_claim(&volumes[0].claim), "the PVC was recreated")?;
                self.set_fence(uid(&volumes[0].volume), *fenced);
                if !fenced {
                    self.release(number(&volumes[0].claim.name));
                }
            }
            Effect::OutOfService {
                node,
                tainted,
                member,
            } => {
                let Node {
                    is_down, taints, ..
                } = self.node(node);
                require(
                    !tainted || *is_down && !taints.contains(OUT_OF_SERVICE_TAINT),
                    "it is Ready or tainted",
                )?;
                self.taint(node, OUT_OF_SERVICE_TAINT, *tainted);
                self.out_of_service_for = member.to_string();
            }
            Effect::RunHelperPod(helper) => self.run_helper_pod(plan, helper)?,
            Effect::DeleteHelperPod { .. } => (self.helper, self.mounted_claim) = (None, None),
            Effect::Relocate { stage, relocation } => self.relocate(*stage, relocation, process)?,
            Effect::Hold { member } => match self.pods.get_mut(&number(member.as_str())) {
                Some(pod) if pod.is_held || !pod.is_terminating => pod.is_held = true,
                Some(_) | None => retry("the member has no new pod yet")?,
            },
            Effect::Release { member, .. } => self.release(number(member.as_str())),
            Effect::Wait { .. } | Effect::TestEviction { .. } => {}
            Effect::FormerTaint { .. } => unreachable!("no planner makes it"),
            Effect::Rebind(_) | Effect::Adopt(_) | Effect::Poolers { .. } => {
                unreachable!("only the live tests exchange volumes, and have poolers")
            }
            Effect::SetAside { .. } => unreachable!("only the scenes have orphaned PVCs"),
            Effect::EarlyRoute { .. } => unreachable!("only the scenes have slow probes"),
            Effect::Debug { .. } => unreachable!("only the scenes have a shell"),
            Effect::FreezeRollout { .. }
            | Effect::SetTemplate { .. }
            | Effect::Resize(_)
            | Effect::SnapshotClaims { .. } => {
                unreachable!("only the scenes have revisions and CSI drivers")
            }
        }
        Ok(())
    }

    fn release(&mut self, member: u32) {
        if let Some(pod) = self.pods.get_mut(&member) {
            pod.is_held = false;
        }
    }

    fn node(&mut self, object_ref: &ObjectRef) -> &mut Node {
        &mut self.nodes[number(&object_ref.name) as usize]
    }

    fn taint(&mut self, node: &ObjectRef, key: &str, add: bool) {
        self.node(node).taints.remove(key);
        self.node(node).taints.extend(add.then(|| key.to_owned()));
    }

    fn volume(&mut self, id: u32) -> Result<&mut Volume, SendError> {
        self.volumes
            .get_mut(&id)
            .ok_or_else(|| SendError::Refused("the PV was deleted".into()))
    }

    fn has_claim(&self, object_ref: &ObjectRef) -> bool {
        self.claims
            .values()
            .any(|claim| claim.uid == uid(object_ref))
    }

    pub(super) fn ensure_same_member(&self, plan: &Plan, object_ref: &ObjectRef) -> Sent {
        match self.pods.get(&number(&object_ref.name)) {
            Some(pod) if pod.uid == uid(object_ref) => Ok(()),
            _ if number(&object_ref.name) >= self.replicas => refuse("it is no longer a member"),
            None => retry("the pod is not recreated yet"),
            Some(_) => {
                let snapshot = self.snapshot(RequiredReads {
                    pods: true,
                    claims: true,
                    ..RequiredReads::default()
                });
                require(
                    current_pod(plan, &snapshot, object_ref)
                        .value()
                        .unwrap()
                        .is_some(),
                    "the pod has other volumes",
                )
            }
        }
    }

    fn run(&mut self, plan: &Plan, pod: &ObjectRef, operation: &Operation) -> Sent {
        self.ensure_same_member(plan, pod)?;
        self.run_script(number(&pod.name), operation)
    }

    /// Runs `rejoin.sh`, which overwrites the data even if a server uses it.
    fn run_helper_pod(&mut self, plan: &Plan, helper: &HelperPod) -> Sent {
        let (member, in_phase) = (number(helper.member.as_str()), |phase| {
            Some((helper.name.clone(), plan.id.0.clone(), phase))
        });
        if self.helper.is_none()
            || self.nodes[number(helper.node.as_ref().unwrap().as_str()) as usize].is_down
        {
            let fenced = &helper.volumes.fenced()[0];
            require(self.has_claim(&fenced.claim), "the PVC was recreated")?;
            require(
                self.volume(uid(&fenced.volume))?.fence_label.is_some(),
                "the PV is no longer fenced",
            )?;
            (self.helper, self.mounted_claim) = (in_phase("Running"), Some(member));
            return retry("the helper pod is starting");
        }
        if self.helper == in_phase("Running") {
            let input = helper
                .input
                .as_ref()
                .expect("PostgreSQL has no other helper pods");
            self.run(plan, &input.pod, &input.operation)?;
            if self.server(member).is_some() {
                self.writer.violation = Some("the data of a running server was overwritten");
            }
            self.clone_from_primary(member, number(&helper.operation.arguments[1]));
            self.helper = in_phase("Succeeded");
        }
        Ok(())
    }

    fn relocate(&mut self, stage: Stage, relocation: &Relocation, process: &mut Process) -> Sent {
        let (member, source) = (number(relocation.member.as_str()), &relocation.source.node);
        let (old, new) = (
            uid(&relocation.claims[0].volume),
            self.new_volume.unwrap_or_default(),
        );
        let has_old_claim = self.has_claim(&relocation.claims[0].claim);
        let (node, target) = (
            self.pods
                .get(&member)
                .filter(|pod| !pod.has_ended)
                .and_then(|pod| pod.node),
            number(&relocation.target.node.name),
        );
        let is_swapped = self
            .volumes
            .get(&new)
            .is_some_and(|volume| volume.swapped.is_some());
        match stage {
            Stage::Protect => self.volume(old)?.has_retain_policy = true,
            Stage::Unprotect if self.uses(member, old) => {
                self.volume(old)?.has_retain_policy = false;
            }
            Stage::Unprotect => self.retain(old, member)?,
            Stage::Prepare => {
                require(has_old_claim, "the PVC was recreated")
                    .and_then(|()| self.prepare(member, target))?;
            }
            Stage::Copy | Stage::Measure | Stage::Finish => {
                self.relocate(Stage::Prepare, relocation, process)?;
                let data = self.volume(old)?.data.clone();
                self.volume(new)?.data = data;
                process.final_copy_done = stage == Stage::Finish;
            }
            // No other pods compete for a node here.
            Stage::Unreserve | Stage::DeleteReader => {}
            Stage::Cordon if self.node(source).is_cordoned => {}
            Stage::Cordon => {
                (self.node(source).is_cordoned, self.changed_cordon) = (true, Some(true));
            }
            Stage::AllowReturn => return self.allow_return(member, source),
            Stage::Reserve | Stage::Swap if !is_swapped && node.is_some() => {
                refuse("the member is scheduled")?;
            }
            Stage::Reserve | Stage::Swap if !is_swapped && !process.final_copy_done => {
                return Err(SendError::CopyOutdated("the run was interrupted".into()));
            }
            Stage::Reserve | Stage::Discard if self.mounted_claim.take().is_some() => {
                retry("pods are terminating")?;
            }
            Stage::Reserve => self.delete_claim(COPY_CLAIM)?,
            Stage::Swap if node == Some(target) => {}
            Stage::SwapBack if self.uses(member, old) => {}
            Stage::Swap | Stage::SwapBack
                if node.is_some()
                    && !self
                        .claims
                        .get(&member)
                        .is_some_and(|claim| claim.is_terminating) =>
            {
                refuse("the member is scheduled")?;
            }
            Stage::Swap => {
                if !is_swapped {
                    self.relocate(Stage::Reserve, relocation, process)?;
                    let pod = self.pods.get(&member).map_or(0, |pod| pod.uid);
                    self.volume(new)?.swapped = Some((process.plan.id.to_string(), pod));
                }
                self.rebind(member, new, |_| has_old_claim)?;
                self.release(member);
                if self.pods.get(&member).is_some_and(|pod| pod.is_terminating) {
                    retry("the member is not created yet")?;
                }
            }
            Stage::SwapBack => {
                if let Some((_, uid @ None)) =
                    self.volumes.get_mut(&new).map(|volume| &mut volume.claim)
                {
                    *uid = Some(0);
                }
                self.rebind(member, old, |claim| claim.volume == Some(new))?;
            }
            Stage::Discard => self.discard(member, old, new)?,
            Stage::AwaitMember => self.volume(old)?.retained_for = Some(member),
            Stage::Finalize => {
                self.volume(old)?.retained_for = Some(member);
                if self.volumes.contains_key(&new) {
                    require(
                        self.uses(member, new),
                        "the PVC is no longer bound to its new volume",
                    )?;
                    (
                        self.volume(new)?.has_retain_policy,
                        self.volume(new)?.swapped,
                        self.new_volume,
                    ) = (false, None, None);
                }
                self.changed_cordon = None;
            }
        }
        Ok(())
    }

    fn allow_return(&mut self, member: u32, source: &ObjectRef) -> Sent {
        let is_scheduled = member >= self.replicas
            || self
                .pods
                .get(&member)
                .is_some_and(|pod| pod.node.is_some() && !pod.is_terminating);
        match self.changed_cordon.take() {
            Some(true) => self.node(source).is_cordoned = false,
            Some(false) if is_scheduled => self.node(source).is_cordoned = true,
            None if is_scheduled || !self.node(source).is_cordoned => {}
            Some(false) | None => {
                (self.node(source).is_cordoned, self.changed_cordon) = (false, Some(false));
                return retry("the member is not scheduled yet");
            }
        }
        Ok(())
    }

    pub(super) fn uses(&self, key: u32, volume: u32) -> bool {
        let both = self.claims.get(&key).zip(self.volumes.get(&volume));
        both.is_some_and(|(claim, volume)| {
            !claim.is_terminating && volume.claim.1 == Some(claim.uid)
        })
    }

    fn retain(&mut self, id: u32, member: u32) -> Sent {
        self.new_volume.take_if(|new| *new == id);
        self.volume(id).map(|volume| {
            (
                volume.has_retain_policy,
                volume.retained_for,
                volume.swapped,
            ) = (true, Some(member), None);
        })
    }

    fn delete_claim(&mut self, key: u32) -> Sent {
        let Some(claim) = self.claims.get_mut(&key) else {
            return Ok(());
        };
        claim.is_terminating = true;
        retry("the PVC is terminating")
    }

    fn prepare(&mut self, member: u32, target: u32) -> Sent {
        if self.mounted_claim.replace(member).is_none() {
            if self.new_volume.is_none() {
                self.create_claim(COPY_CLAIM, None);
                self.provision(COPY_CLAIM, target);
            }
            return retry("the copy pods are starting");
        }
        match self.new_volume {
            Some(new) => self.rebind(COPY_CLAIM, new, |_| false)?,
            None => self.new_volume = self.claims[&COPY_CLAIM].volume,
        }
        self.volume(self.new_volume.unwrap_or_default())
            .map(|volume| volume.has_retain_policy = true)
    }

    fn rebind(&mut self, key: u32, volume: u32, may_delete: impl Fn(&Claim) -> bool) -> Sent {
        // The replacement removes the protection that only a held pod keeps.
        if self
            .claims
            .get(&key)
            .is_some_and(|claim| claim.is_terminating)
            && self.pods.get(&key).is_some_and(|pod| pod.has_ended)
        {
            self.volume(volume)?.claim = (key, None);
            self.claims.remove(&key);
        }
        match self.claims.get(&key).cloned() {
            _ if self.uses(key, volume) => return Ok(()),
            None => {
                self.volume(volume)?.claim = (key, None);
                self.create_claim(key, Some(volume));
            }
            Some(claim) if claim.is_terminating || claim.volume == Some(volume) => {}
            Some(claim @ Claim { volume: None, .. }) => {
                self.claims.insert(
                    key,
                    Claim {
                        volume: Some(volume),
                        ..claim
                    },
                );
            }
            Some(
                claim @ Claim {
                    volume: Some(bound),
                    ..
                },
            ) => {
                require(may_delete(&claim), "the PVC is not the planned one")?;
                self.volume(bound)?.has_retain_policy = true;
                self.volume(volume)?.claim = (key, None);
                self.delete_claim(key)?;
            }
        }
        retry("the PVC is not bound yet")
    }

    fn discard(&mut self, member: u32, old: u32, new: u32) -> Sent {
        let Some(volume) = self.volumes.get(&new) else {
            return self.delete_claim(COPY_CLAIM);
        };
        if volume.swapped.is_some() || !self.uses(member, old) {
            self.retain(new, member)?;
        } else if volume.has_retain_policy {
            self.rebind(COPY_CLAIM, new, |_| false)?;
            self.volume(new)?.has_retain_policy = false;
            self.delete_claim(COPY_CLAIM)?;
        }
        retry("the PV is retained or terminating")
    }
}
