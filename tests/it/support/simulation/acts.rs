//! Changes by other people, and failures.

use super::postgres::TWO_PRIMARIES;
use super::world::{Node, Routing, World};

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Act {
    /// Only controllers act. They recreate missing pods and PVCs.
    Wait,
    /// The primary db-0 stops responding, with a write that no standby has.
    Freeze,
    /// The same, because its node is off.
    PowerOff,
    /// The server of a member stops responding.
    Hang(u32),
    /// Nodes come back, and frozen servers continue.
    Recover,
    Cordon(usize),
    Uncordon,
    /// All fences, taints and cordons are removed, so that a fenced pod runs again.
    Unfence,
    /// The same, but they are then restored, and the pod is deleted again.
    UnfenceBriefly,
    DeletePod(u32),
    /// The pod and the PVC of a standby are deleted.
    DeleteClaim(u32),
    /// A correct manual switchover or failover.
    Promote(u32),
    Scale(u32),
    /// `kubectl apply` restores the replicas and the Service.
    Apply,
}

impl World {
    /// Performs an act, and lets time pass. Returns `false` if the act changes nothing in this
    /// state.
    pub(crate) fn act(&mut self, act: Act) -> bool {
        self.settle();
        let before = self.clone();
        let fenced = || {
            before
                .volumes
                .iter()
                .filter(|(_, volume)| volume.fence_label.is_some())
                .map(|(id, _)| *id)
        };
        let is_standby = |member| {
            before
                .server(member)
                .is_some_and(|server| server.is_standby)
        };
        match act {
            Act::Wait => return true,
            Act::Freeze | Act::PowerOff => {
                self.writer.announced_loss = self.data(0).wal[self.data(1).wal.len()..].to_vec();
                self.server_mut(0).is_frozen = true;
                self.nodes[0].is_down = self
                    .pod(0)
                    .server
                    .take_if(|_| act == Act::PowerOff)
                    .is_some();
            }
            Act::Recover => {
                self.nodes.iter_mut().for_each(|node| node.is_down = false);
                self.pods
                    .values_mut()
                    .flat_map(|pod| &mut pod.server)
                    .for_each(|server| server.is_frozen = false);
            }
            Act::Hang(member) if before.server(member).is_some() => {
                self.server_mut(member).is_frozen = true;
            }
            Act::Cordon(node) => self.nodes[node].is_cordoned = true,
            Act::Uncordon => self
                .nodes
                .iter_mut()
                .for_each(|node| node.is_cordoned = false),
            Act::Unfence => {
                self.nodes.fill(Node::default());
                fenced().for_each(|id| self.set_fence(id, false));
            }
            Act::UnfenceBriefly => {
                let Some((member, _)) = before.pods.iter().find(|(_, pod)| pod.node.is_none())
                else {
                    return false;
                };
                self.act(Act::Unfence);
                self.nodes.clone_from(&before.nodes);
                fenced().for_each(|id| self.set_fence(id, true));
                self.pod(*member).is_terminating = true;
            }
            Act::DeletePod(member) if self.pods.contains_key(&member) => {
                self.pod(member).is_terminating = true;
            }
            Act::DeleteClaim(member) if is_standby(member) => {
                self.claims.get_mut(&member).unwrap().is_terminating = true;
                self.pod(member).is_terminating = true;
            }
            Act::Promote(member) if is_standby(member) => self.promote_manually(member),
            Act::Hang(_) | Act::DeletePod(_) | Act::DeleteClaim(_) | Act::Promote(_) => {}
            Act::Scale(replicas) => self.replicas = replicas,
            Act::Apply => {
                self.replicas = 3;
                if self.routing != Routing::Label {
                    self.route_to(0);
                }
            }
        }
        if *self == before {
            return false;
        }
        self.settle();
        if act == Act::Unfence && before.writer.violation.is_none() {
            self.writer.has_manual_split_brain |= self
                .writer
                .violation
                .take_if(|why| *why == TWO_PRIMARIES)
                .is_some();
        }
        true
    }

    fn promote_manually(&mut self, member: u32) {
        if let Some(&primary) = self.writable().first() {
            let (source, own) = (self.data(primary).clone(), self.data_mut(member));
            (own.wal, own.timeline) = (source.wal, source.timeline);
        }
        for other in self
            .members(|_| true)
            .into_iter()
            .filter(|other| *other != member)
        {
            self.shut_down(other);
            self.data_mut(member).slots.insert(other);
            let data = self.data_mut(other);
            (data.has_standby_signal, data.settings.upstream) = (true, Some(member));
        }
        self.promote(member);
        self.route_to(member);
    }
}
