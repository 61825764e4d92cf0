//! The simulated objects as `collect` returns them.

use std::collections::BTreeMap;

use jiff::Timestamp;
use kubectl_stateful::model::{
    AddressList, AddressListKind, Answer, Claim, ClaimReference, ClaimTemplate, Condition,
    ContainerSpec, ContainerState, Endpoint, HELPER_LABEL, Heartbeat, Meta, Node, NodeTerm,
    OUT_OF_SERVICE_LABELS, OUT_OF_SERVICE_TAINT, OUT_OF_SERVICE_VALUE, OwnerReference, Phase, Pod,
    PodTemplate, ProbeOutput, RETAINED_LABEL, REVISION_LABEL, Requirement, SWAPPED_LABEL, Selector,
    Service, Snapshot, StorageClass, Taint, Volume, Workload, WorkloadStatus,
};
use kubectl_stateful::plan::RequiredReads;

use super::world::{self, Routing, World};
use kubectl_stateful::model::{FENCE_LABEL, HOLD_FINALIZER, keeper_name};

const POD_NAME_LABEL: &str = "statefulset.kubernetes.io/pod-name";
const HOSTNAME_LABEL: &str = "kubernetes.io/hostname";

/// The time of all conditions and heartbeats: an hour before every snapshot.
const EARLIER: Option<Timestamp> = Some(Timestamp::constant(-3600, 0));

fn labels(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    let mut labels = BTreeMap::new();
    labels.extend(
        pairs
            .iter()
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned())),
    );
    labels
}

fn meta(name: &str, uid: u32, pairs: &[(&str, &str)]) -> Meta {
    let uid = format!("uid-{uid}").into();
    Meta {
        namespace: "shop".into(),
        name: name.into(),
        uid,
        labels: labels(pairs),
        ..Meta::default()
    }
}

fn ready(is_ready: bool) -> Vec<Condition> {
    let status = if is_ready { "True" } else { "Unknown" }.into();
    vec![Condition {
        kind: "Ready".into(),
        status,
        since: EARLIER,
        ..Condition::default()
    }]
}

impl World {
    /// Returns only the requested objects, so that a check fails if it does not request all that it
    /// needs.
    pub(super) fn snapshot(&self, reads: RequiredReads) -> Snapshot {
        let mut snapshot = Snapshot {
            workloads: vec![self.workload()],
            ..Snapshot::default()
        };
        let includes = |is_requested| self.shows_database && (is_requested || reads.everything);
        if reads.pods || reads.members || reads.everything {
            snapshot.pods = self
                .pods
                .iter()
                .map(|(member, pod)| self.read_pod(&snapshot.workloads[0], *member, pod))
                .collect();
        }
        if includes(reads.members) {
            snapshot
                .probes
                .extend(self.pods.keys().zip(&snapshot.pods).map(|(member, pod)| {
                    let ended = |stdout| Answer::Ended {
                        exit_code: 0,
                        stdout,
                        stderr: String::new(),
                    };
                    let answer = self
                        .probe(*member)
                        .map_or(Answer::Failed("no response".into()), ended);
                    let (pod, pod_uid) = (pod.name(), pod.meta.uid.clone());
                    ProbeOutput {
                        obstacle: None,
                        namespace: "shop".into(),
                        pod,
                        pod_uid,
                        id: "postgres".into(),
                        answer,
                    }
                }));
        }
        if let Some((name, run, phase)) = self.helper.as_ref().filter(|_| reads.helper_pods) {
            let meta = meta(name, 0, &[(HELPER_LABEL, run)]);
            snapshot.pods.push(Pod {
                meta,
                phase: (*phase).into(),
                ..Pod::default()
            });
        }
        if includes(reads.claims) {
            snapshot.claims.extend(
                self.claims
                    .iter()
                    .map(|(key, claim)| self.read_claim(*key, claim)),
            );
        }
        if includes(reads.volumes) {
            snapshot.volumes.extend(
                self.volumes
                    .iter()
                    .map(|(id, volume)| self.read_volume(*id, volume)),
            );
            let meta = meta("standard", 0, &[]);
            snapshot.classes.push(StorageClass {
                meta,
                waits_for_consumer: true,
                ..StorageClass::default()
            });
        }
        if includes(reads.every_node) {
            snapshot.nodes.extend(
                (0..)
                    .zip(&self.nodes)
                    .map(|(number, node)| self.read_node(number, node)),
            );
            let down = snapshot.nodes.iter().filter(|node| !node.is_ready());
            snapshot.heartbeats.extend(down.map(|node| Heartbeat {
                node: node.name(),
                renewed: EARLIER,
            }));
        }
        if includes(reads.services || reads.endpoints) {
            self.read_services(&mut snapshot);
        }
        snapshot
    }

    fn workload(&self) -> Workload {
        let (name, replicas) = (
            if self.shows_database { "db" } else { "web" },
            self.replicas,
        );
        let meta = Meta {
            annotations: self.annotations.clone(),
            ..meta(name, 0, &[("app", name)])
        };
        let mut set = Workload {
            replicas,
            selector: Selector {
                labels: meta.labels.clone(),
                expressions: Vec::new(),
            },
            template: PodTemplate {
                labels: meta.labels.clone(),
                ..PodTemplate::default()
            },
            status: WorkloadStatus {
                observed_generation: Some(1),
                replicas,
                ready: self.members(|_| true).len().try_into().unwrap(),
                available: self.members(|_| true).len().try_into().unwrap(),
                current: replicas,
                updated: replicas,
                current_revision: "one".to_owned(),
                update_revision: "one".to_owned(),
            },
            generation: 1,
            meta,
            ..Workload::default()
        };
        if self.shows_database {
            let (name, image) = ("postgres".into(), "postgres:17".into());
            set.template.containers.push(ContainerSpec {
                name,
                image,
                uses_image_entrypoint: true,
                ..ContainerSpec::default()
            });
            set.claim_templates.push(ClaimTemplate {
                name: "data".into(),
                ..ClaimTemplate::default()
            });
            set.service = "db".into();
        }
        set
    }

    fn read_pod(&self, set: &Workload, member: u32, pod: &world::Pod) -> Pod {
        let name = set.pod_name(member).0;
        let mut meta = meta(
            &name,
            pod.uid,
            &[
                ("app", &set.meta.name),
                (REVISION_LABEL, "one"),
                (POD_NAME_LABEL, &name),
            ],
        );
        meta.labels
            .extend(pod.role_label.clone().map(|role| ("role".into(), role)));
        meta.deleting = EARLIER.filter(|_| pod.is_terminating);
        meta.finalizers
            .extend(pod.is_held.then(|| HOLD_FINALIZER.to_owned()));
        meta.owners = vec![OwnerReference {
            api_version: "apps/v1".to_owned(),
            kind: "StatefulSet".to_owned(),
            name: set.meta.name.clone(),
            uid: set.meta.uid.clone(),
            controller: true,
        }];
        let (now, is_ready) = (
            Phase::Running { since: EARLIER },
            self.server(member).is_some(),
        );
        let state = ContainerState {
            name: "postgres".into(),
            now,
            ready: is_ready,
            ..ContainerState::default()
        };
        Pod {
            meta,
            node: pod
                .node
                .filter(|_| self.shows_database)
                .map(|node| format!("node-{node}").into()),
            phase: if pod.has_ended {
                "Succeeded"
            } else if pod.node.is_some() {
                "Running"
            } else {
                "Pending"
            }
            .into(),
            conditions: ready(is_ready),
            containers: set.template.containers.clone(),
            container_states: pod.server.map(|_| state).into_iter().collect(),
            claims: set
                .claim_templates
                .iter()
                .map(|_| ("data".into(), format!("data-{name}").into()))
                .collect(),
            ip: self.address(member),
            ..Pod::default()
        }
    }

    fn read_claim(&self, key: u32, claim: &world::Claim) -> Claim {
        let is_bound = self
            .volumes
            .values()
            .any(|volume| volume.claim.1 == Some(claim.uid));
        let name = if key == world::COPY_CLAIM {
            "copy".into()
        } else {
            format!("data-db-{key}")
        };
        Claim {
            meta: Meta {
                deleting: EARLIER.filter(|_| claim.is_terminating),
                ..meta(&name, claim.uid, &[])
            },
            phase: if is_bound { "Bound" } else { "Pending" }.into(),
            class: Some("standard".into()),
            volume: claim.volume.map(|id| format!("pv-{id}").into()),
            ..Claim::default()
        }
    }

    fn read_volume(&self, id: u32, volume: &world::Volume) -> Volume {
        let mut meta = meta(&format!("pv-{id}"), id, &[]);
        meta.labels.extend(
            volume
                .retained_for
                .map(|member| (RETAINED_LABEL.into(), format!("shop.db-{member}"))),
        );
        if let Some((run, pod)) = &volume.swapped {
            meta.labels.extend(labels(&[
                (HELPER_LABEL, run),
                (SWAPPED_LABEL, &format!("uid-{pod}")),
            ]));
        }
        let on = |node| Requirement {
            key: HOSTNAME_LABEL.into(),
            operator: "In".into(),
            values: vec![node],
        };
        let term = |node| NodeTerm {
            labels: vec![on(format!("node-{node}"))],
            fields: Vec::new(),
        };
        let policy = |retains| if retains { "Retain" } else { "Delete" }.to_owned();
        meta.labels.extend(
            volume
                .fence_label
                .map(|retains| (FENCE_LABEL.into(), policy(retains))),
        );
        let name = format!("data-db-{}", volume.claim.0);
        let uid = format!("uid-{}", volume.claim.1.unwrap_or(0));
        let is_kept = volume.claim.1 == Some(world::FENCED);
        Volume {
            keeper: is_kept.then(|| keeper_name(&name, &meta.name).into()),
            meta,
            phase: if self.is_released(volume) {
                "Released"
            } else {
                "Bound"
            }
            .into(),
            claim: Some(ClaimReference {
                namespace: "shop".into(),
                name: name.into(),
                uid: uid.into(),
            }),
            class: "standard".into(),
            reclaim_policy: policy(volume.has_retain_policy),
            source: if self.has_network_volumes {
                "nfs"
            } else {
                "local"
            }
            .into(),
            node_terms: volume.pinned_to.into_iter().map(term).collect(),
            ..Volume::default()
        }
    }

    fn read_node(&self, number: u32, node: &world::Node) -> Node {
        let (name, [namespace, member]) = (format!("node-{number}"), OUT_OF_SERVICE_LABELS);
        let mut meta = meta(
            &name,
            number,
            &[(HOSTNAME_LABEL, &name), ("kubernetes.io/arch", "amd64")],
        );
        if node.taints.contains(OUT_OF_SERVICE_TAINT) {
            meta.labels.extend(labels(&[
                (namespace, "shop"),
                (member, &self.out_of_service_for),
            ]));
        }
        let taints = node.taints.iter().map(|key| {
            let effect = if key == OUT_OF_SERVICE_TAINT {
                "NoExecute"
            } else {
                "NoSchedule"
            };
            let value = if key == OUT_OF_SERVICE_TAINT {
                OUT_OF_SERVICE_VALUE
            } else {
                "uid-0"
            };
            Taint {
                key: key.clone(),
                value: value.into(),
                effect: effect.into(),
            }
        });
        Node {
            meta,
            unschedulable: node.is_cordoned,
            taints: taints.collect(),
            conditions: ready(!node.is_down),
            ..Node::default()
        }
    }

    fn read_services(&self, snapshot: &mut Snapshot) {
        let service = |name, uid, selector| Service {
            meta: meta(name, uid, &[]),
            selector,
            ..Service::default()
        };
        let endpoint = |service: &str, address: Option<String>| {
            let (service, addresses) = (service.into(), address.into_iter().collect());
            Endpoint {
                namespace: "shop".into(),
                service,
                addresses,
                ready: true,
                ..Endpoint::default()
            }
        };
        let selector = match self.routing {
            Routing::Selector => labels(&[(POD_NAME_LABEL, self.service_target.as_ref().unwrap())]),
            Routing::Label => labels(&[("app", "db"), ("role", "primary")]),
            Routing::Endpoint => {
                let list = AddressList {
                    kind: AddressListKind::EndpointSlice,
                    name: "rw".into(),
                    uid: "rw".into(),
                };
                let written = Some(list);
                snapshot.endpoints.push(Endpoint {
                    written,
                    ..endpoint("db-rw", self.service_target.clone())
                });
                BTreeMap::new()
            }
        };
        let headless = Service {
            cluster_ip: "None".into(),
            ..service("db", 1, labels(&[("app", "db")]))
        };
        snapshot.services = vec![headless, service("db-rw", 2, selector)];
        let record = |one: &u32| Endpoint {
            hostname: Some(format!("db-{one}")),
            ..endpoint("db", self.address(*one))
        };
        snapshot.endpoints.extend(self.pods.keys().map(record));
    }
}
