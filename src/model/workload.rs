//! StatefulSets.

use std::collections::BTreeMap;
use std::path::Path;

use itertools::Itertools;

use super::{Claim, ClaimName};
use super::{ContainerName, Meta, PodName, SchedulingRules, Selector, Subject, WorkloadName};
use crate::phrase::{CommandLine, kubectl};

/// The annotation of a StatefulSet with the name of its database. It overrides every other
/// evidence.
pub const DATABASE_ANNOTATION: &str = "kubectl-stateful.io/database";

/// The annotation of a StatefulSet with its own update strategy, as JSON, while `rollout` has set
/// `OnDelete`.
pub const STRATEGY_ANNOTATION: &str = "kubectl-stateful.io/update-strategy";

/// The annotation of a StatefulSet with a time. Data that was created until then is intended,
/// whatever older data exists.
pub const DATA_ACCEPTED_ANNOTATION: &str = "kubectl-stateful.io/data-accepted";

/// A Deployment whose pods mount a PVC.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Deployment {
    pub meta: Meta,
    pub replicas: u32,
    /// Whether an update stops the old pods first: the strategy `Recreate`.
    pub is_recreated: bool,
    /// The labels of its pods.
    pub labels: super::Labels,
    pub containers: Vec<ContainerSpec>,
    /// Its PVCs, each with the name of its volume.
    pub claims: Vec<(String, ClaimName)>,
}

impl Deployment {
    pub fn mounts(&self, claim: &Claim) -> bool {
        self.meta.namespace == claim.meta.namespace
            && self.claims.iter().any(|(_, own)| own.0 == claim.meta.name)
    }

    /// Puts commands of the plugin between its stop and its start. They are tried first, because
    /// its pod cannot return to a cordoned node. The start follows even a failure, because a pod
    /// cannot mount a volume that is half moved.
    pub fn while_stopped(&self, commands: &[CommandLine]) -> Option<CommandLine> {
        let all = commands.iter().cloned().reduce(CommandLine::and)?;
        if self.replicas == 0 {
            return Some(all);
        }
        let trial = |command: &CommandLine| command.clone().followed_by("--dry-run=server");
        let trials = commands.iter().map(trial).reduce(CommandLine::and)?;
        let scale = |replicas: u32| {
            kubectl(
                "scale deployment {} --replicas {} -n {}",
                &[&self.meta.name, &replicas, &self.meta.namespace],
            )
        };
        Some(trials.and(scale(0)).and(all).then(scale(self.replicas)))
    }
}

/// A database whose members run in several StatefulSets of one namespace.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Database {
    /// Its name, which is unique in the namespace.
    pub name: String,
    /// Why its StatefulSets belong together: "Helm release orders".
    pub grouped_by: String,
    /// Whether only the answers of its members show that. They may not, after a failure or a
    /// switchover.
    pub is_inferred: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Workload {
    /// Identity, labels, owners.
    pub meta: Meta,
    /// The database that it shares with other StatefulSets; `None` if it is one by itself.
    pub database: Option<Database>,
    /// `spec.replicas`.
    pub replicas: u32,
    /// `spec.ordinals.start`.
    pub first_ordinal: u32,
    /// Selects its pods.
    pub selector: Selector,
    /// The governing Service (`spec.serviceName`); empty if there is none.
    pub service: String,
    /// `spec.podManagementPolicy`.
    pub pod_management: PodManagement,
    /// `spec.updateStrategy`.
    pub update: UpdateStrategy,
    /// `spec.minReadySeconds`: how long a pod must be ready before a rollout continues.
    pub min_ready_seconds: u32,
    /// What happens to the PVCs when the StatefulSet is deleted.
    pub when_deleted: ClaimPolicy,
    /// What happens to the PVCs of removed ordinals on a scale-down.
    pub when_scaled: ClaimPolicy,
    /// The template of its pods.
    pub template: PodTemplate,
    /// `spec.volumeClaimTemplates`.
    pub claim_templates: Vec<ClaimTemplate>,
    /// The PVCs that the pod template names, each with the name of its volume there.
    pub plain_claims: Vec<(String, ClaimName)>,
    /// The status that its controller reports.
    pub status: WorkloadStatus,
    /// `metadata.generation`: increases with each change of the spec.
    pub generation: i64,
}

impl Workload {
    /// The name of its database.
    pub fn database_name(&self) -> &str {
        self.database
            .as_ref()
            .map_or(&self.meta.name, |database| &database.name)
    }

    /// A command of this program for its database. Each of `flags` has a leading space.
    pub(crate) fn command(&self, subcommand: &str, flags: &str) -> CommandLine {
        let (name, namespace) = (self.database_name(), &self.meta.namespace);
        kubectl(
            &format!("stateful {subcommand} {{}}{flags} -n {{}}"),
            &[&name, namespace],
        )
    }

    /// Its database in a sentence: `database/orders`, or `statefulset/db` if there is no other
    /// StatefulSet.
    pub fn database_display(&self) -> String {
        self.database_subject().to_string()
    }

    /// The subject of findings about its database as a whole.
    pub fn database_subject(&self) -> Subject {
        self.database.as_ref().map_or_else(
            || self.into(),
            |database| Subject::Database(database.name.clone()),
        )
    }

    /// Whether both are the same StatefulSet, or belong to the same database.
    pub fn is_in_database_of(&self, other: &Self) -> bool {
        self.meta.namespace == other.meta.namespace && self.database_name() == other.database_name()
    }

    /// Whether its annotation declares that its pod template never changes the role of an existing
    /// member. Without a PVC, the template takes each new pod for a new member.
    pub fn keeps_role(&self) -> bool {
        let declared = self.meta.annotations.get("kubectl-stateful.io/keeps-role");
        declared.is_some_and(|value| value == "true") && self.has_claims()
    }

    /// Whether its pods have any PVC.
    pub fn has_claims(&self) -> bool {
        !(self.claim_templates.is_empty() && self.plain_claims.is_empty())
    }

    /// The grace period of its pods, in seconds.
    pub fn grace_seconds(&self) -> u32 {
        const DEFAULT: u32 = 30;
        self.template
            .grace_seconds
            .and_then(|seconds| u32::try_from(seconds).ok())
            .unwrap_or(DEFAULT)
    }

    /// The variable by which the image sets the role of its member at every start, as those of
    /// Bitnami do.
    pub fn role_variable(&self) -> Option<&str> {
        let sets_role = |name: &&String| {
            name.ends_with("_REPLICATION_MODE")
                || [
                    "REDIS_MASTER_HOST",
                    "VALKEY_PRIMARY_HOST",
                    "VALKEY_MASTER_HOST",
                ]
                .contains(&name.as_str())
        };
        self.template
            .containers
            .iter()
            .flat_map(|container| &container.env_names)
            .find(sets_role)
            .map(String::as_str)
    }

    /// The PVCs that only this member uses, each with the name of its volume: those of the
    /// templates, or else the plain ones of an only member.
    pub fn claims_of(&self, member: &PodName) -> Vec<(&str, String)> {
        let plain = self
            .plain_claims
            .iter()
            .filter(|_| self.claim_templates.is_empty() && self.replicas <= 1);
        let templates = self.claim_templates.iter().map(|template| {
            (
                template.name.as_str(),
                format!("{}-{member}", template.name),
            )
        });
        templates
            .chain(plain.map(|(volume, claim)| (volume.as_str(), claim.0.clone())))
            .collect()
    }

    /// Whether a pod lacks the volume of a claim template, because it is older than that.
    pub fn has_outdated_volumes(&self, pod: &super::Pod) -> bool {
        let has_volume = |name: &str| pod.claims.iter().any(|(volume, _)| volume == name);
        let mut templates = self.claim_templates.iter();
        templates.any(|template| !has_volume(&template.name))
    }

    /// Whether its pod template names this PVC.
    pub fn has_plain_claim(&self, name: &str) -> bool {
        self.plain_claims
            .iter()
            .any(|(_, claim)| claim.as_str() == name)
    }

    /// Whether each member has a PVC of its own for this volume of the pod template.
    pub fn has_claim_for(&self, volume: &str) -> bool {
        let claims = self.claims_of(&self.pod_name(self.first_ordinal));
        claims.iter().any(|(name, _)| *name == volume)
    }

    /// The ordinal that a PVC belongs to, provided that it is a PVC of this StatefulSet.
    pub fn ordinal_of_claim(&self, claim: &str) -> Option<u32> {
        if self.has_plain_claim(claim) {
            return Some(self.first_ordinal);
        }
        split_ordinal(claim).map(|(_, ordinal)| ordinal)
    }

    /// The member that has a PVC for itself, in range or not, with the name of that volume.
    pub fn member_of_claim(&self, claim: &str) -> Option<(PodName, &str)> {
        let member = self.pod_name(self.ordinal_of_claim(claim)?);
        let own = self.claims_of(&member);
        let (volume, _) = own.into_iter().find(|(_, name)| name == claim)?;
        Some((member, volume))
    }

    /// Describes the init containers that can write to a volume of a container: "clone writes to
    /// volume data".
    pub fn init_writers(&self, container: &ContainerName) -> Vec<String> {
        let is_writable = |volume: &str| {
            self.claim_templates
                .iter()
                .any(|template| template.name == volume)
                || self
                    .template
                    .ephemeral_volumes
                    .iter()
                    .any(|ephemeral| ephemeral.name == volume)
        };
        let mounts = || {
            self.template
                .containers
                .iter()
                .filter(|one| one.name == *container)
                .flat_map(|one| &one.mounts)
        };
        let is_shared =
            |volume: &str| is_writable(volume) && mounts().any(|(own, _)| own == volume);
        let shared = self
            .template
            .init_mounts
            .iter()
            .filter(|(_, volume)| is_shared(volume));
        shared
            .unique_by(|(init, _)| init)
            .map(|(init, volume)| format!("{init} writes to volume {volume}"))
            .collect()
    }

    /// Whether a user means it by this name: its own, or that of its database.
    pub fn is_called(&self, name: &WorkloadName) -> bool {
        self.meta.name == name.0 || self.database_name() == name.0
    }

    /// Whether it should have a pod of this name.
    pub fn has_member(&self, pod: &str) -> bool {
        self.ordinal_of(pod)
            .is_some_and(|ordinal| self.ordinals().contains(&ordinal))
    }

    /// Its Helm release. `helm template`, as in Argo CD, leaves only the labels.
    pub fn release(&self) -> Option<&str> {
        let label = || {
            ["app.kubernetes.io/instance", "release"]
                .iter()
                .find_map(|key| self.template.labels.get(*key))
        };
        self.meta
            .annotations
            .get(super::RELEASE_ANNOTATION)
            .or_else(label)
            .map(String::as_str)
    }

    pub fn name(&self) -> WorkloadName {
        WorkloadName(self.meta.name.clone())
    }

    /// The ordinals in range.
    pub fn ordinals(&self) -> std::ops::Range<u32> {
        self.first_ordinal..self.first_ordinal.saturating_add(self.replicas)
    }

    /// The name of an ordinal's pod.
    pub fn pod_name(&self, ordinal: u32) -> PodName {
        PodName(format!("{}-{ordinal}", self.meta.name))
    }

    /// The ordinal in a pod's name; `None` if the name does not belong to this StatefulSet.
    pub fn ordinal_of(&self, pod: &str) -> Option<u32> {
        let (set, ordinal) = split_ordinal(pod)?;
        (set == self.meta.name).then_some(ordinal)
    }

    /// `statefulset/NAME`.
    pub fn display(&self) -> String {
        self.name().with_kind()
    }

    /// Whether the partition of a rolling update keeps an ordinal on the old revision. It counts
    /// from the first ordinal.
    pub fn is_below_partition(&self, ordinal: u32) -> bool {
        matches!(
            self.update,
            UpdateStrategy::RollingUpdate { partition, .. }
                if ordinal < self.first_ordinal.saturating_add(partition)
        )
    }

    /// Whether `rollout` has set `OnDelete`, and has not restored the update strategy yet.
    pub fn is_rollout_frozen(&self) -> bool {
        self.update == UpdateStrategy::OnDelete
            && self.meta.annotations.contains_key(STRATEGY_ANNOTATION)
    }

    /// Whether its status refers to its current spec.
    pub fn is_observed(&self) -> bool {
        self.status
            .observed_generation
            .is_none_or(|observed| observed >= self.generation)
    }

    /// The reference by which its pods name it as their controller.
    pub fn as_owner(&self) -> super::OwnerReference {
        let (api_version, kind) = ("apps/v1".to_owned(), "StatefulSet".to_owned());
        super::OwnerReference {
            api_version,
            kind,
            name: self.meta.name.clone(),
            uid: self.meta.uid.clone(),
            controller: true,
        }
    }
}

/// Parses an ordinal as the controller writes it: decimal, without sign or leading zeros.
pub fn parse_ordinal(text: &str) -> Option<u32> {
    let plain = !text.is_empty()
        && text.bytes().all(|byte| byte.is_ascii_digit())
        && (text == "0" || !text.starts_with('0'));
    plain.then(|| text.parse().ok()).flatten()
}

/// Splits the name of a pod into its StatefulSet and its ordinal. The name of a PVC ends alike.
pub fn split_ordinal(name: &str) -> Option<(&str, u32)> {
    let (stem, ordinal) = name.rsplit_once('-')?;
    Some((stem, parse_ordinal(ordinal)?))
}

/// Whether the names of two pods differ at most in their ordinals.
pub fn in_same_statefulset(pod: &str, other: &str) -> bool {
    split_ordinal(pod)
        .zip(split_ordinal(other))
        .is_some_and(|((set, _), (other_set, _))| set == other_set)
}

/// The order in which pods are created and deleted (`spec.podManagementPolicy`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PodManagement {
    /// One after another: an ordinal that is not ready blocks the next ones.
    #[default]
    OrderedReady,
    /// All at the same time.
    Parallel,
}

/// How a change of the template is rolled out (`spec.updateStrategy`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UpdateStrategy {
    /// From the highest ordinal down to `partition`.
    RollingUpdate {
        /// Ordinals below it keep the old revision.
        partition: u32,
        /// How many pods may be unavailable at the same time: a number or a percentage, as written.
        max_unavailable: Option<String>,
    },
    /// When a pod is deleted by hand.
    OnDelete,
    /// The name of a strategy that this program does not know.
    Other(String),
}

impl Default for UpdateStrategy {
    fn default() -> Self {
        Self::RollingUpdate {
            partition: 0,
            max_unavailable: None,
        }
    }
}

/// What happens to PVCs (`spec.persistentVolumeClaimRetentionPolicy`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ClaimPolicy {
    /// They are kept.
    #[default]
    Retain,
    /// They are deleted, and with most reclaim policies their data.
    Delete,
}

/// The template of a StatefulSet's pods.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PodTemplate {
    /// Labels of the pods.
    pub labels: BTreeMap<String, String>,
    /// Annotations of the pods.
    pub annotations: BTreeMap<String, String>,
    /// The containers, without init containers.
    pub containers: Vec<ContainerSpec>,
    /// The requests of all containers together, with init containers.
    pub requests: super::Amounts,
    /// The user of the containers that set none themselves.
    pub run_as_user: Option<i64>,
    /// The group to which the kubelet gives the volumes.
    pub fs_group: Option<i64>,
    /// The init containers, each with its image.
    pub init_images: Vec<(ContainerName, String)>,
    /// The volumes that init containers mount for writing: name of the container and of the volume.
    /// Sidecars are left out.
    pub init_mounts: Vec<(ContainerName, String)>,
    /// Volumes in the template that are not backed by a PVC.
    pub ephemeral_volumes: Vec<EphemeralVolume>,
    /// Its scheduling constraints.
    pub scheduling: SchedulingRules,
    /// The grace period in seconds.
    pub grace_seconds: Option<i64>,
}

/// A container, as far as it is needed to detect an engine. Values of environment variables are
/// never kept.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub struct ContainerSpec {
    /// The container's name.
    pub name: ContainerName,
    /// The image as written.
    pub image: String,
    pub requests: super::Amounts,
    pub limits: super::Amounts,
    /// Its declared ports.
    pub ports: Vec<u16>,
    /// Those that have a name.
    pub port_names: BTreeMap<String, u16>,
    /// The user in its own security context.
    pub run_as_user: Option<i64>,
    /// The names of its environment variables, never their values.
    pub env_names: Vec<String>,
    /// Whether it has `envFrom`, or a variable from a `ConfigMap`. Its next start may then get
    /// other settings from the same template.
    pub has_outside_settings: bool,
    /// The length of `args`.
    pub argument_count: usize,
    /// Its volume mounts: volume name and path.
    pub mounts: Vec<(String, String)>,
    /// The paths of those that are read-only.
    pub read_only_paths: Vec<String>,
    /// The mount paths that show only a part of their volume, each with its `subPath` or
    /// `subPathExpr`.
    pub sub_paths: BTreeMap<String, String>,
    /// The data directory, if `PGDATA`, `--datadir` or `--data-dir` sets it.
    pub data_directory: Option<String>,
    /// The starts of the paths to which a script in its command copies or writes files.
    pub filled_paths: Vec<String>,
    pub has_read_only_root: bool,
    /// The directory of etcd's log, if `--wal-dir` sets it.
    pub wal_directory: Option<String>,
    /// The options of etcd for the TLS between its members, without their prefix `--peer-`:
    /// `cert-file=/tls/peer.crt`.
    pub peer_options: Vec<String>,
    /// The values of the options of etcd that decide how a client connects, by their names without
    /// dashes: `listen-client-urls`, `cert-file` and `key-file`.
    pub client_options: BTreeMap<String, String>,
    /// Whether its command starts a Redis Sentinel, and no server.
    pub starts_sentinel: bool,
    /// Whether the arguments of Redis are known to have neither `masterauth` nor `masteruser`.
    pub omits_replication_login: bool,
    pub max_connections: Option<super::ConnectionsArgument>,
    /// The `initialDelaySeconds` of its liveness probe, if it has that probe.
    pub liveness_delay_seconds: Option<i32>,
    /// The `failureThreshold` of its startup probe, if it has that probe.
    pub startup_failure_threshold: Option<i32>,
    /// The longer `initialDelaySeconds` of its startup and its readiness probe.
    pub readiness_delay_seconds: u32,
    /// Whether it has a readiness probe. Without one, "ready" only means "started".
    pub readiness_probe: bool,
    /// Whether that probe asks for the role, so that a Service of all members leads to the primary.
    pub is_ready_only_as_primary: bool,
    /// Whether it starts the server with the image's own entrypoint. A `command`, or a script in
    /// `args`, may do anything.
    pub uses_image_entrypoint: bool,
    /// Whether it has an option for disaster recovery with which etcd or Galera starts without the
    /// other members.
    pub forces_new_cluster: bool,
}

impl ContainerSpec {
    pub fn writable_mounts(&self) -> impl Iterator<Item = &(String, String)> {
        let mounts = self.mounts.iter();
        mounts.filter(|(_, path)| !self.read_only_paths.contains(path))
    }

    /// Whether it mounts a volume, but nowhere for writing.
    pub fn only_reads(&self, volume: &str) -> bool {
        self.mounts.iter().any(|(name, _)| name == volume)
            && !self.writable_mounts().any(|(name, _)| name == volume)
    }

    /// The last part of the image's repository, without registry, tag and digest.
    pub fn image_base(&self) -> &str {
        image_base(&self.image)
    }

    /// The image's tag, if it has one.
    pub fn image_tag(&self) -> Option<&str> {
        image_tag(&self.image)
    }
}

/// The innermost of some [`ContainerSpec::mounts`] that contains a path. It hides the outer ones.
pub fn mount_containing<'m>(
    mounts: impl IntoIterator<Item = &'m (String, String)>,
    path: &str,
) -> Option<&'m (String, String)> {
    mounts
        .into_iter()
        .filter(|(_, mount)| Path::new(path).starts_with(mount))
        .max_by_key(|(_, mount)| mount.len())
}

/// The last part of an image's repository, without registry, tag and digest.
pub fn image_base(image: &str) -> &str {
    let path = image.split('@').next().unwrap_or_default();
    let last = path.rsplit('/').next().unwrap_or_default();
    last.split(':').next().unwrap_or_default()
}

/// The tag of an image, if it has one.
pub fn image_tag(image: &str) -> Option<&str> {
    let path = image.split('@').next().unwrap_or_default();
    let (_, tag) = path.rsplit('/').next()?.split_once(':')?;
    super::is_name(tag).then_some(tag)
}

/// A volume whose data is deleted with the pod, or stays on the node when the pod moves.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EphemeralVolume {
    /// The volume's name in the template.
    pub name: String,
    /// Its type.
    pub kind: EphemeralKind,
}

/// Types of volumes that are not backed by a lasting PVC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EphemeralKind {
    /// Deleted with the pod.
    EmptyDir,
    /// A generic ephemeral volume: its PVC is deleted with the pod.
    Claim,
    /// A directory on the node.
    HostPath,
}

/// A template of PVCs: one is created for every ordinal.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClaimTemplate {
    /// The template's name: PVCs are called `NAME-STATEFULSET-ORDINAL`.
    pub name: String,
    /// The requested storage class; `None` for the cluster's default.
    pub class: Option<String>,
    /// The requested size, in bytes.
    pub size_bytes: Option<u64>,
    /// The requested access modes.
    pub access_modes: Vec<String>,
    /// `Filesystem` or `Block`; empty means `Filesystem`.
    pub volume_mode: String,
    /// Whether it has a data source: a snapshot or a populator.
    pub has_source: bool,
}

/// The status that the StatefulSet controller reports.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WorkloadStatus {
    /// The generation that the status refers to.
    pub observed_generation: Option<i64>,
    /// The number of pods.
    pub replicas: u32,
    /// The number of ready pods.
    pub ready: u32,
    /// The number of pods that have been ready for `minReadySeconds`.
    pub available: u32,
    /// The number of pods with the current revision.
    pub current: u32,
    /// The number of pods with the update revision.
    pub updated: u32,
    /// The revision of the pods that are not updated yet.
    pub current_revision: String,
    /// The revision of the latest template.
    pub update_revision: String,
}

impl WorkloadStatus {
    /// Whether the controller has written it. A manifest has none.
    pub fn is_reported(&self) -> bool {
        *self != Self::default()
    }
}
