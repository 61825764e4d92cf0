//! Gives a member an existing volume, in two runs: helper pods read both volumes, and the second
//! plan is made from their reports. This file checks the objects, `files` the reports.
//!
//! The second run fences the replicas, and replaces the PVC of the held member. Further runs then
//! rebuild each replica from the new data.

mod files;
mod login;
mod member;
mod replicas;
mod steps;
mod suggestion;
mod terminating;

use crate::engine_api::data_directory::DataFormat;
use crate::engines;
use crate::model::{
    Authority, Claim, ClaimName, Namespace, Needs, Node, Objection, Overrides, Pod, PodManagement,
    PodName, Role, Rule, Uid, Volume, VolumeSource,
};
use crate::phrase::{few, kubectl, text};
use crate::plan::ObjectRef;
use crate::planner::parts::access;
use crate::planner::parts::owner::{self, Touched};
use crate::planner::{Refusal, Situation};
pub use login::login_fix;
pub(in crate::planner) use replicas::ReplicaUndo;
pub use replicas::awaits_rebuild;
pub use suggestion::{check_suggestion, restoring_member};
pub use terminating::rebind_terminating;

/// A request for an adoption.
pub struct Adopt {
    pub member: PodName,
    pub source: VolumeSource,
    /// The namespace of the source: that of `--from-namespace`, or else that of the member.
    pub namespace: Namespace,
    /// The name of the replaced volume in the pod template (`--pvc`).
    pub template: Option<String>,
    /// The data directory on the source, if the user has chosen one.
    pub directory: Option<String>,
    /// Whether helper pods may run as root (`--chown`).
    pub may_chown: bool,
    /// The image of the helper pods (`--helper-image`).
    pub image: Option<String>,
    /// Names the directory for replaced files. Unlike the ID of a run, it is the same in each plan.
    pub tag: String,
    pub overrides: Overrides,
}

/// The facts about a source that no snapshot has.
pub enum FoundSource {
    Volume {
        uid: Uid,
        /// The pods that use its PVC.
        users: Vec<String>,
        /// Whether that is one pod, which its controller creates again.
        can_stop_user: bool,
    },
    Snapshot {
        snapshot: ObjectRef,
        /// The PVC of which it was taken.
        claim: Option<ClaimName>,
    },
    /// With the reason, as a predicate.
    Unusable(&'static str),
}

#[derive(Clone, Copy)]
enum Source<'a> {
    /// The volume that the member has already, with another data directory.
    Own,
    Volume(&'a Volume),
    Snapshot(&'a ObjectRef),
}

/// An adoption whose objects exist.
pub struct Planning<'a> {
    situation: &'a Situation<'a>,
    request: &'a Adopt,
    format: DataFormat,
    pod: &'a Pod,
    /// The name of the member's volume in the pod template.
    mount: &'a str,
    claim: &'a Claim,
    /// `None` if the PVC is not bound.
    current: Option<&'a Volume>,
    source: Source<'a>,
    /// Whether the data is that of a PVC with the name of the member's.
    was_own: bool,
    users: &'a [String],
    /// Whether the plans stop the one pod that uses the source.
    stops_user: bool,
}

fn refusal(situation: &Situation<'_>, request: &Adopt, objections: Vec<Objection>) -> Refusal {
    Refusal::new(
        format!(
            "{}, adopt {} for {}",
            situation.display(),
            request.source,
            request.member
        ),
        objections,
    )
}

impl<'a> Planning<'a> {
    pub fn new(
        situation: &'a Situation<'a>,
        request: &'a Adopt,
        found: &'a FoundSource,
    ) -> Result<Self, Refusal> {
        let refuse = |objection| refusal(situation, request, vec![objection]);
        let snapshot = situation.snapshot;
        let format = data_format(situation).map_err(refuse)?;
        let pod = member::pod(situation, &request.member).map_err(refuse)?;
        let (mount, claim) = member::claim(situation, request).map_err(refuse)?;
        let mut current = None;
        if claim.phase == "Bound" {
            current = snapshot
                .volumes
                .iter()
                .find(|volume| volume.belongs_to(claim));
        }

        let mut users: &[String] = &[];
        let mut stops_user = false;
        let was_own;
        let source = match found {
            FoundSource::Unusable(why) => {
                let objection = Rule::Unsupported.permanent(format!("{} {why}", request.source));
                return Err(refuse(objection));
            }
            FoundSource::Snapshot {
                snapshot: planned,
                claim: original,
            } => {
                was_own = *original == Some(claim.name());
                Source::Snapshot(planned)
            }
            FoundSource::Volume {
                uid,
                users: pods,
                can_stop_user,
            } => {
                users = pods;
                let Some(volume) = snapshot
                    .volumes
                    .iter()
                    .find(|volume| volume.meta.uid == *uid)
                else {
                    let changed =
                        Rule::Changed.transient(format!("the PV of {} is new", request.source));
                    return Err(refuse(access::check_volumes(situation).unwrap_or(changed)));
                };
                was_own = volume.claim.as_ref().is_some_and(|former| {
                    former.namespace == claim.meta.namespace && former.name == claim.name()
                });
                if current == Some(volume) {
                    Source::Own
                } else {
                    stops_user = *can_stop_user && !pods.is_empty();
                    Source::Volume(volume)
                }
            }
        };
        Ok(Self {
            situation,
            request,
            format,
            pod,
            mount,
            claim,
            current,
            source,
            was_own,
            users,
            stops_user,
        })
    }

    fn refusal(&self, objections: Vec<Objection>) -> Refusal {
        refusal(self.situation, self.request, objections)
    }

    /// The origin of the data is checked only here: a restored PVC no longer shows it.
    fn objections_to_inspection(&self) -> Vec<Objection> {
        let mut found = self.objections();
        let engine = self.situation.engine;
        let parts = &self.situation.topology.parts;
        let has_voters = parts.iter().any(|part| part.needs == Needs::Quorum);
        if (engine.data_format.is_none() || has_voters) && !self.was_own {
            let objection = Rule::HostNames.permanent(format!(
                "{} can have host names or member IDs in its data, and {} is not from pvc/{}",
                engine.title, self.request.source, self.claim.meta.name
            ));
            found
                .push(objection.fix("start it under its former name, and use the engine's backup"));
        }
        found
    }

    /// The objections that need no look at the files.
    fn objections(&self) -> Vec<Objection> {
        let situation = self.situation;
        let request = self.request;
        let member = &request.member;
        let mut found = Vec::from_iter(owner::check(situation, Touched::Placement));
        if self.format == DataFormat::Files {
            found.extend(self.check_other_members());
        } else {
            found.extend(self.check_roles());
        }
        if self.pod.is_held() || situation.is_fenced(member) {
            let objection = Rule::Held.permanent(format!("an earlier run keeps {member} down"));
            found.push(objection.fix(text!(
                "{} shows how to end that",
                situation.command("status", "")
            )));
        }
        for stopped in self.replicas_to_rebuild().into_iter().chain([member]) {
            if let Some(node) = situation.node_of(stopped)
                && situation.is_silent(node)
            {
                found.push(Rule::Node.transient(format!(
                    "node/{node} is NotReady, and cannot stop {stopped}"
                )));
            }
        }

        let mut users = self.users.to_vec();
        match self.source {
            Source::Own => {
                users.retain(|user| *user != member.0);
                if self.format == DataFormat::Files {
                    found.push(
                        Rule::NoData.permanent(format!("{member} has {} already", request.source)),
                    );
                } else if self.is_exclusive() {
                    let reason = format!("{} is ReadWriteOncePod", request.source);
                    found.push(
                        Rule::Unsupported
                            .permanent(reason)
                            .requirement("a helper pod must read it beside the member"),
                    );
                }
            }
            Source::Volume(volume) => {
                found.extend(access::check_rebinding(situation));
                found.extend(self.check_volume(volume));
            }
            Source::Snapshot(_) => {
                found.extend(access::check_rebinding(situation));
                if request.namespace != *situation.namespace() {
                    let objection = Rule::Unsupported
                        .permanent("a snapshot can be restored only in its own namespace");
                    found.push(objection.fix("restore it to a PVC there, and adopt that PVC"));
                }
            }
        }
        if !users.is_empty() && !self.stops_user {
            found.push(self.in_use(&users));
        }
        found
    }

    /// A PVC may end with its user: by `whenScaled: Delete`, as an ephemeral volume, or through an
    /// operator. So the fix retains the PV before it stops that user.
    fn in_use(&self, users: &[String]) -> Objection {
        let reason = format!("{} is used by {}", self.request.source, few(users));
        let stop = "scale their controllers to 0, or wait until those pods have ended";
        let Source::Volume(volume) = self.source else {
            return Rule::InUse.permanent(reason).fix(stop);
        };
        let name = &volume.meta.name;
        if volume.reclaim_policy == "Retain" {
            let fix = format!("{stop}; if that deletes the PVC, the source is pv/{name}");
            return Rule::InUse.permanent(reason).fix(fix);
        }
        let retain = kubectl(
            r#"patch pv {} -p '{"spec":{"persistentVolumeReclaimPolicy":"Retain"}}'"#,
            &[name],
        );
        Rule::InUse
            .permanent(format!(
                "{reason}, and its data may be deleted when that stops"
            ))
            .fix(text!(
                "stop nothing yet; run {}, and then this command again",
                retain
            ))
    }

    fn check_volume(&self, volume: &Volume) -> Vec<Objection> {
        let situation = self.situation;
        let snapshot = situation.snapshot;
        let name = &volume.meta.name;
        let mut found = Vec::new();
        if let Some(reference) = &volume.claim {
            let namespace = &reference.namespace;
            if *namespace != self.request.namespace {
                let objection = Rule::OtherNamespace
                    .permanent(format!("pv/{name} belongs to namespace {namespace}"));
                found.push(objection.fix(format!(
                    "if its data is meant for this database, pass --from-namespace {namespace}"
                )));
            }

            let is_here = namespace == situation.namespace();
            let is_own = is_here && reference.name == self.claim.name();
            let is_of_other_member = self.others().any(|other| {
                situation
                    .bound_volumes(other)
                    .iter()
                    .any(|bound| bound.volume.uid == volume.meta.uid)
            });
            if is_of_other_member || (volume.is_fenced() && !is_own) {
                found.push(
                    Rule::InUse.permanent(format!("pv/{name} is the volume of another member")),
                );
            }
        }

        let is_reclaimed = volume.phase == "Released" && volume.reclaim_policy != "Retain";
        if volume.meta.deleting.is_some() || is_reclaimed {
            let objection = Rule::Volume.permanent(format!("pv/{name} is being deleted"));
            found.push(objection.requirement("the PV must outlast its PVC"));
        }
        for other in &snapshot.volumes {
            if other.meta.uid != volume.meta.uid
                && other.phase == "Bound"
                && other.shares_location_with(volume)
            {
                found.push(Rule::SharedLocation.permanent(format!(
                    "pv/{} is bound, and has the same files as pv/{name}",
                    other.meta.name
                )));
            }
        }

        if !can_be_mounted(situation, volume) {
            found.push(
                Rule::Target
                    .permanent(format!("no ready and schedulable node can mount pv/{name}")),
            );
        }
        found
    }

    /// With files of an unknown format, no plan can give the other members the same data.
    fn check_other_members(&self) -> Vec<Objection> {
        let situation = self.situation;
        if self.others().next().is_none() {
            return Vec::new();
        }
        if !situation.engine.is_generic() {
            let objection = Rule::Unsupported.permanent(format!(
                "the other members of {} would overwrite or reject the adopted data",
                situation.engine.title
            ));
            return vec![objection.fix("use the engine's own restore")];
        }

        let mut found =
            vec![Rule::OtherVolumes.permanent(
                "the other members keep their data, and it is unknown how they replicate",
            )];
        if situation.workload.pod_management == PodManagement::OrderedReady {
            let rows = situation.rows();
            for lower in rows.take_while(|row| row.pod != self.request.member) {
                if lower.wanted && !situation.pod(&lower.pod).is_some_and(Pod::is_ready) {
                    found
                        .push(Rule::LowerOrdinals.transient(format!("{} is not ready", lower.pod)));
                }
            }
        }
        found
    }

    /// The member must start as the primary: a replica would resync over the adopted data.
    fn check_roles(&self) -> Option<Objection> {
        let situation = self.situation;
        let topology = &situation.topology;
        let member = &self.request.member;
        if let Some(primary) = topology.primaries().find(|primary| primary.pod != *member) {
            let objection = Rule::Overwritten.permanent(format!("{} is a primary", primary.pod));
            return Some(
                objection.fix("adopt the volume on the first member, once that is the primary"),
            );
        }
        let role = topology
            .member(member)
            .and_then(|server| server.role.value());
        if role.is_some_and(|role| *role != Role::Primary) {
            return Some(Rule::Overwritten.permanent(format!("{member} is not the primary")));
        }
        self.others().next()?;

        // Templates start their first ordinal as the primary, and the controller would wait for a
        // lower ordinal that is fenced.
        let set = situation.workload;
        let first = match role {
            Some(_) => set.pod_name(set.first_ordinal),
            None => situation.database.rows.first()?.pod.clone(),
        };
        if first != *member {
            let objection =
                Rule::Overwritten.permanent(format!("{member} is not the first member"));
            return Some(objection.fix(format!(
                "make {first} the primary, and adopt the volume there"
            )));
        }

        let has_running_replica = self
            .others()
            .any(|other| situation.pod(other).is_some_and(Pod::has_run));
        if role.is_none() && has_running_replica && situation.engine.copies.resync_empty_replica {
            let reason = format!(
                "{member} does not respond, and its replicas discard their data when they resync"
            );
            return Some(Rule::StaleData.permanent(reason));
        }
        None
    }

    fn others(&self) -> impl Iterator<Item = &PodName> {
        let rows = self.situation.rows();
        rows.filter(|row| row.wanted && row.pod != self.request.member)
            .map(|row| &row.pod)
    }

    fn replicas_to_rebuild(&self) -> Vec<&PodName> {
        replicas::to_rebuild(self.situation, &self.request.member)
    }

    /// The names in the pod template of the member's PVCs that are not replaced.
    fn other_volumes(&self) -> Vec<&str> {
        let situation = self.situation;
        let own = situation
            .snapshot
            .own_claims(situation.workload, &self.request.member);
        own.into_iter()
            .map(|(volume, _)| volume)
            .filter(|volume| *volume != self.mount)
            .collect()
    }

    /// Whether no helper pod can mount the volume of the member beside it.
    fn is_exclusive(&self) -> bool {
        self.claim
            .access_modes
            .iter()
            .any(|mode| mode == "ReadWriteOncePod")
    }
}

fn can_be_mounted(situation: &Situation<'_>, volume: &Volume) -> bool {
    let nodes = &situation.snapshot.nodes;
    let can_mount =
        |node: &Node| node.is_ready() && !node.unschedulable && volume.is_accessible_from(node);
    nodes.is_empty() || nodes.iter().any(can_mount)
}

/// The format of the files, unless the member would not start as the primary with them.
fn data_format(situation: &Situation<'_>) -> Result<DataFormat, Objection> {
    let format = situation.engine.data_format.unwrap_or(DataFormat::Files);

    // Such a member must be alone, and then wins every election.
    if format == DataFormat::Files && !matches!(situation.topology.authority, Authority::Manager(_))
    {
        return Ok(format);
    }

    let pods = situation.snapshot.pods_of(&[situation.workload]);
    let is_managed = matches!(
        situation.topology.authority,
        Authority::Manager(_) | Authority::Election
    ) || situation.other_manager().is_some()
        || situation.recovery().is_some()
        || (format == DataFormat::Redis && pods.into_iter().any(engines::runs_sentinel));
    if is_managed {
        return Err(Rule::Overwritten
            .permanent("a failover manager or an election decides which member is the primary"));
    }
    Ok(format)
}
