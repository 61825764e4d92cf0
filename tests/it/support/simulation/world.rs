//! The objects of one StatefulSet, and the controllers, scheduler and kubelets that act on them.

use std::collections::{BTreeMap, BTreeSet};

use kubectl_stateful::model::OUT_OF_SERVICE_TAINT;

use super::postgres::{Data, Server, Writer};

/// The key of a migration's temporary PVC. All other PVCs have the ordinal of their member.
pub(super) const COPY_CLAIM: u32 = 99;

/// The UID in the `claimRef` of a fenced PV.
pub(super) const FENCED: u32 = u32::MAX;

#[derive(Clone, Default, PartialEq)]
pub(crate) struct Node {
    pub(crate) is_down: bool,
    pub(crate) is_cordoned: bool,
    pub(crate) taints: BTreeSet<String>,
}

#[derive(Clone, Default, PartialEq)]
pub(super) struct Pod {
    pub(super) uid: u32,
    pub(super) node: Option<u32>,
    pub(super) is_terminating: bool,
    pub(super) is_held: bool,
    pub(super) has_ended: bool,
    pub(super) role_label: Option<String>,
    pub(super) server: Option<Server>,
}

#[derive(Clone, Default, PartialEq)]
pub(super) struct Claim {
    pub(super) uid: u32,
    pub(super) volume: Option<u32>,
    pub(super) is_terminating: bool,
}

#[derive(Clone, Default, PartialEq)]
pub(super) struct Volume {
    pub(super) pinned_to: Option<u32>,
    /// `claimRef`: the key of a PVC, and its UID once they are bound.
    pub(super) claim: (u32, Option<u32>),
    pub(super) has_retain_policy: bool,
    /// The label of the fence: whether it had the policy Retain before.
    pub(super) fence_label: Option<bool>,
    /// The member whose `cleanup` deletes it.
    pub(super) retained_for: Option<u32>,
    /// The run that has swapped it in, and the UID of the pod that was pending then.
    pub(super) swapped: Option<(String, u32)>,
    pub(super) data: Option<Data>,
}

/// How the Service for writes finds the primary.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) enum Routing {
    #[default]
    Selector,
    Label,
    Endpoint,
}

/// Pods are stored by ordinal, nodes by number, and PVs by UID.
#[derive(Clone, Default, PartialEq)]
pub(crate) struct World {
    /// Without it, snapshots show a StatefulSet `web` with nothing but pods.
    pub(super) shows_database: bool,
    pub(super) has_network_volumes: bool,
    pub(super) replicas: u32,
    pub(super) annotations: BTreeMap<String, String>,
    pub(crate) nodes: [Node; 4],
    pub(super) pods: BTreeMap<u32, Pod>,
    pub(super) claims: BTreeMap<u32, Claim>,
    pub(super) volumes: BTreeMap<u32, Volume>,
    pub(super) routing: Routing,
    /// The pod name in the selector of the Service for writes, or the address in its EndpointSlice.
    pub(super) service_target: Option<String>,
    /// The helper pod's name, run and phase.
    pub(super) helper: Option<(String, String, &'static str)>,
    /// The member whose PVC is mounted by a helper pod or a copy pod.
    pub(super) mounted_claim: Option<u32>,

    /// How a migration has changed the cordon of its source node.
    pub(super) changed_cordon: Option<bool>,
    /// The PV with the label of a migration.
    pub(super) new_volume: Option<u32>,
    pub(super) out_of_service_for: String,
    pub(crate) writer: Writer,
    last_id: u32,
}

impl World {
    pub(super) fn generic(replicas: u32) -> Self {
        let mut world = Self {
            replicas,
            ..Self::default()
        };
        world.settle();
        world
    }

    /// Three members on three of four nodes. db-0 is the primary.
    pub(crate) fn postgres(routing: Routing, has_network_volumes: bool) -> Self {
        let mut world = Self {
            shows_database: true,
            replicas: 3,
            routing,
            has_network_volumes,
            ..Self::default()
        };
        world.settle();
        world.route_to(0);
        world
    }

    pub(super) fn next_id(&mut self) -> u32 {
        self.last_id += 1;
        self.last_id
    }

    pub(super) fn pod(&mut self, member: u32) -> &mut Pod {
        self.pods.get_mut(&member).unwrap()
    }

    pub(super) fn address(&self, member: u32) -> Option<String> {
        self.pods
            .get(&member)
            .map(|pod| format!("10.0.{}.{}", pod.uid / 256, pod.uid % 256))
    }

    pub(super) fn route_to(&mut self, member: u32) {
        match self.routing {
            Routing::Selector => self.service_target = Some(format!("db-{member}")),
            Routing::Endpoint => self.service_target = self.address(member),
            Routing::Label => self.pods.iter_mut().for_each(|(ordinal, pod)| {
                pod.role_label = Some(
                    if *ordinal == member {
                        "primary"
                    } else {
                        "replica"
                    }
                    .to_owned(),
                );
            }),
        }
    }

    pub(super) fn routes_to(&self, member: u32) -> bool {
        match self.routing {
            Routing::Selector => self.service_target == Some(format!("db-{member}")),
            Routing::Endpoint => self.service_target == self.address(member),
            Routing::Label => self.pods[&member].role_label.as_deref() == Some("primary"),
        }
    }

    pub(super) fn is_released(&self, volume: &Volume) -> bool {
        let (key, uid) = volume.claim;
        uid.is_some() && self.claims.get(&key).map(|claim| claim.uid) != uid
    }

    /// Unbinds the PV of a member's PVC, or binds it again.
    pub(super) fn set_fence(&mut self, id: u32, fenced: bool) {
        let volume = self.volumes.get_mut(&id).unwrap();
        if fenced {
            volume.fence_label.get_or_insert(volume.has_retain_policy);
            (volume.has_retain_policy, volume.claim.1) = (true, Some(FENCED));
        } else if let Some((policy, claim)) =
            volume.fence_label.zip(self.claims.get(&volume.claim.0))
        {
            (volume.has_retain_policy, volume.claim.1, volume.fence_label) =
                (policy, Some(claim.uid), None);
        }
    }

    /// Lets time pass until only the writer is active.
    pub(crate) fn settle(&mut self) {
        while self.tick() {}
    }

    /// Advances every object by one state, so that reads see the states in between. Returns whether
    /// any has changed.
    pub(super) fn tick(&mut self) -> bool {
        let objects = |world: &Self| {
            (
                world.pods.clone(),
                world.claims.clone(),
                world.volumes.len(),
            )
        };
        let before = objects(self);
        self.reconcile_volumes();
        let end = self
            .pods
            .keys()
            .last()
            .map_or(0, |last| last + 1)
            .max(self.replicas);
        (0..end).for_each(|member| self.reconcile_pod(member));
        self.replicate_and_write();
        before != objects(self)
    }

    fn reconcile_volumes(&mut self) {
        let is_reclaimed = |volume: &Volume| !volume.has_retain_policy && self.is_released(volume);
        if let Some((&id, _)) = self.volumes.iter().find(|(_, volume)| is_reclaimed(volume)) {
            self.volumes.remove(&id);
        }
        let is_mounted = |key| {
            self.mounted_claim == Some(key)
                || self.pods.get(&key).is_some_and(|pod| pod.node.is_some())
        };
        self.claims
            .retain(|key, claim| !claim.is_terminating || is_mounted(*key));
        for (id, volume) in self
            .volumes
            .iter_mut()
            .filter(|(_, volume)| volume.claim.1.is_none())
        {
            if let Some(claim) = self
                .claims
                .get_mut(&volume.claim.0)
                .filter(|claim| claim.volume.is_none_or(|own| own == *id))
            {
                (claim.volume, volume.claim.1) = (Some(*id), Some(claim.uid));
            }
        }
    }

    fn reconcile_pod(&mut self, member: u32) {
        let Some(pod) = self.pods.get(&member) else {
            if member < self.replicas {
                let uid = self.next_id();
                self.pods.insert(
                    member,
                    Pod {
                        uid,
                        ..Pod::default()
                    },
                );
            }
            return;
        };
        let node = pod.node.map(|node| &self.nodes[node as usize]);
        let is_down = node.is_some_and(|node| node.is_down);
        if node.is_some_and(|node| node.taints.contains(OUT_OF_SERVICE_TAINT))
            || pod.is_terminating && !is_down
        {
            self.shut_down(member);
            let pod = self.pod(member);
            pod.is_terminating = true;
            pod.has_ended = true;
            if !pod.is_held {
                self.pods.remove(&member);
            }
        } else if member >= self.replicas {
            self.pod(member).is_terminating = true;
        } else if !self.claims.contains_key(&member) {
            self.create_claim(member, None);
        } else if node.is_none() {
            self.schedule(member);
        } else if !is_down && pod.server.is_none() {
            self.start_server(member);
        }
    }

    pub(super) fn create_claim(&mut self, key: u32, volume: Option<u32>) {
        let uid = self.next_id();
        self.claims.insert(
            key,
            Claim {
                uid,
                volume,
                is_terminating: false,
            },
        );
    }

    fn schedule(&mut self, member: u32) {
        let Claim {
            uid,
            volume,
            is_terminating,
        } = self.claims[&member];
        let volume = volume.map(|id| &self.volumes[&id]);
        if is_terminating || volume.is_some_and(|volume| volume.claim.1 != Some(uid)) {
            return;
        }
        let pinned_to = volume.and_then(|volume| volume.pinned_to);
        let fits = |node: &u32| {
            self.nodes[*node as usize] == Node::default()
                && pinned_to.is_none_or(|only| only == *node)
        };
        let load = |node: &u32| {
            self.pods
                .values()
                .filter(|pod| pod.node == Some(*node))
                .count()
        };
        let Some(node) = (0..4).filter(fits).min_by_key(load) else {
            return;
        };
        if volume.is_none() {
            self.provision(member, node);
        }
        self.pod(member).node = Some(node);
    }

    pub(super) fn provision(&mut self, key: u32, node: u32) {
        let (id, pinned_to) = (self.next_id(), (!self.has_network_volumes).then_some(node));
        let claim = self.claims.get_mut(&key).unwrap();
        claim.volume = Some(id);
        self.volumes.insert(
            id,
            Volume {
                pinned_to,
                claim: (key, Some(claim.uid)),
                ..Volume::default()
            },
        );
    }

    /// Describes the members, and everything that a run may leave behind.
    pub(crate) fn summary(&self) -> String {
        let members = self.pods.iter().map(|(member, pod)| {
            let node = pod
                .node
                .filter(|node| node != member)
                .map(|node| format!(" on node-{node}"));
            let clients = if self.routes_to(*member) {
                " with clients"
            } else {
                ""
            };
            format!(
                "{}{clients}{}",
                self.describe_role(*member),
                node.unwrap_or_default()
            )
        });
        let leftovers = [
            (self.nodes.iter().any(|node| node.is_cordoned), "cordon"),
            (
                self.nodes.iter().any(|node| !node.taints.is_empty()),
                "taint",
            ),
            (
                self.volumes
                    .values()
                    .any(|volume| volume.fence_label.is_some()),
                "fence",
            ),
            (self.mounted_claim.is_some(), "helper pod"),
            (self.pods.values().any(|pod| pod.is_held), "hold"),
            (self.claims.len() > self.pods.len(), "orphaned PVC"),
            (
                self.volumes
                    .values()
                    .any(|volume| volume.retained_for.is_some()),
                "retained PV",
            ),
            (
                self.volumes
                    .values()
                    .any(|volume| volume.has_retain_policy && volume.retained_for.is_none()),
                "Retain policy",
            ),
            (self.has_inactive_slot(), "inactive slot"),
        ];
        let leftovers = leftovers
            .iter()
            .filter(|(exists, _)| *exists)
            .map(|(_, name)| (*name).to_owned());
        members.chain(leftovers).collect::<Vec<_>>().join(", ")
    }
}

/// The number in a name or UID: `db-1`, `db-1.db.shop.svc`, `db_1`, `node-1`.
pub(super) fn number(name: &str) -> u32 {
    name.split(|c: char| !c.is_ascii_digit())
        .find_map(|digits| digits.parse().ok())
        .unwrap()
}
