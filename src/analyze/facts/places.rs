//! Which places of a member, beside its PVCs, hold data.
//!
//! A place is *scratch space* if it is empty, if only an init container fills it, if its path is
//! for temporary files by convention, if it belongs to a known cache, or if an annotation says so.
//! Beside a PVC that is seen to hold the server's data, the other places are scratch space too,
//! unless they are seen to hold a database. None of this needs a login, or the role of the member.

use std::path::Path;

use super::ephemeral::{EMPTY_VOLUME_BYTES, MEASURED_SECONDS};
use super::leadership::is_receiving;
use crate::engine_api::Engine;
use crate::model::{
    Applies, ContainerName, ContainerSpec, DataPlace, EntryKind, EphemeralKind, EphemeralVolume,
    Files, FilesKind, Known, Member, Place, PlaceContent, PlaceKind, Pod, PodName, Role,
    SCRATCH_ANNOTATION, Snapshot, Survey, Topology, Volume, Workload, mount_containing,
};
use crate::phrase::name_or_quote;

/// Directories for sockets and temporary files, and those in which a node has its own.
const TEMPORARY_DIRECTORIES: &[&str] = &[
    "/dev",
    "/proc",
    "/run",
    "/sys",
    "/tmp",
    "/var/cache",
    "/var/lib/kubelet",
    "/var/lock",
    "/var/log",
    "/var/run",
    "/var/tmp",
];

/// The last part of the path of other such directories.
const TEMPORARY_NAMES: &[&str] = &[".cache", "cache", "log", "logs", "tmp"];

/// Images of programs that keep only what they can fetch again.
const SCRATCH_IMAGES: &[&str] = &["argocd", "memcached", "varnish"];

/// Beside a PVC that may hold the data, less than this may be settings that a start script writes.
const SETTINGS_BYTES: u64 = 1 << 20;

/// The entry of a server that has too many tables to search for those in its memory.
const UNSEARCHED_TABLES: &str = "any_MEMORY_table";

/// What is known of the PVCs of a member.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Claims {
    /// The server uses one.
    InUse,
    /// One may hold its data.
    Possible,
    /// It has none, or they are empty.
    Unused,
}

/// A member whose files were looked at.
pub(crate) struct Surveyed<'a> {
    pub(crate) snapshot: &'a Snapshot,
    pub(crate) set: &'a Workload,
    pub(crate) pod: &'a Pod,
    pub(crate) survey: &'a Survey,
    pub(crate) engine: &'a Engine,
    pub(crate) topology: &'a Topology,
    /// The container of the server, if that is known.
    pub(crate) server: Option<ContainerName>,
    pub(crate) is_node_down: bool,
    /// Whether only its present node can run it.
    pub(crate) is_pinned: bool,
    /// The PVs that its next pod may find empty.
    pub(crate) unpinned: Vec<&'a Volume>,
}

/// The containers of a pod without those that admission has added, the server first.
pub(crate) fn own_containers<'p>(
    set: &Workload,
    pod: &'p Pod,
    server: Option<&ContainerName>,
) -> Vec<&'p ContainerSpec> {
    let is_own = |container: &&ContainerSpec| {
        let mut declared = set.template.containers.iter();
        Some(&container.name) == server || declared.any(|one| one.name == container.name)
    };
    let mut own: Vec<&ContainerSpec> = pod.containers.iter().filter(is_own).collect();
    // The template may have renamed them.
    if own.is_empty() {
        own.extend(&pod.containers);
    }
    own.sort_by_key(|container| Some(&container.name) != server);
    own
}

impl Surveyed<'_> {
    /// The places that are not known to be scratch space.
    pub(crate) fn places(&self) -> Vec<DataPlace> {
        let containers = own_containers(self.set, self.pod, self.server.as_ref());
        let Some(server) = containers.first() else {
            return Vec::new();
        };
        // The files of a pod that ends are deleted whatever a plan does.
        let has_files =
            self.pod.has_run() && !self.pod.has_ended() && self.pod.meta.deleting.is_none();
        let stores_nothing = self
            .member()
            .is_some_and(|member| member.stores_data == Known::Value(false));
        if !has_files || stores_nothing || SCRATCH_IMAGES.contains(&server.image_base()) {
            return Vec::new();
        }

        let claims = self.claims(&containers);
        let mut found = Vec::new();
        for volume in &self.pod.ephemeral_volumes {
            if let Some(content) = self.judge_volume(volume, &containers, claims) {
                found.push((self.kind_of(volume), volume.name.clone(), content));
            }
        }
        found.extend(self.judge_container(server, claims));

        found.extend(self.memory_tables());

        let copies = self.copies(claims);
        let place = |(kind, name, content)| DataPlace {
            member: self.pod.name(),
            kind,
            name,
            content,
            copies: copies.clone(),
        };
        let mut places: Vec<DataPlace> = found.into_iter().map(place).collect();
        places.extend(self.unpinned.iter().map(|volume| DataPlace {
            member: self.pod.name(),
            kind: PlaceKind::UnpinnedVolume,
            name: format!("pv/{}", volume.meta.name),
            content: PlaceContent::Data { bytes: None },
            copies: self.copies(Claims::Unused),
        }));
        places.extend(self.unsaved_entries());
        places
    }

    /// Those of a replica come from its primary, which `status` compares it with.
    fn unsaved_entries(&self) -> Vec<DataPlace> {
        let member = self.pod.name();
        let Some(configuration) = self.topology.configuration_of(&member) else {
            return Vec::new();
        };
        if self.member().and_then(|own| own.role.value()) == Some(&Role::Replica) {
            return Vec::new();
        }
        let all = self.topology.members.iter().map(|other| other.pod.clone());
        let copies: Vec<PodName> = all.filter(|other| *other != member).collect();
        let keys = configuration
            .keys_with(|entry| entry.place == Place::Memory && entry.applies == Applies::Now);
        keys.iter()
            .filter(|key| !self.is_declared_scratch(&key.name))
            .map(|key| DataPlace {
                member: member.clone(),
                kind: PlaceKind::Unsaved,
                name: key.to_string(),
                content: PlaceContent::Data { bytes: None },
                copies: copies.clone(),
            })
            .collect()
    }

    /// Their rows are not counted: a plan must not depend on the moment at which it is made.
    fn memory_tables(&self) -> Vec<(PlaceKind, String, PlaceContent)> {
        let Some(configuration) = self.topology.configuration_of(&self.pod.name()) else {
            return Vec::new();
        };
        let mut found = Vec::new();
        for key in configuration.entries.keys() {
            if key.kind == EntryKind::Table && !self.is_declared_scratch(&key.name) {
                let content = if key.name == UNSEARCHED_TABLES {
                    PlaceContent::Unchecked
                } else {
                    PlaceContent::Data { bytes: None }
                };
                found.push((PlaceKind::MemoryTable, key.name.clone(), content));
            }
        }
        found
    }

    fn member(&self) -> Option<&Member> {
        self.topology.member(&self.pod.name())
    }

    fn kind_of(&self, volume: &EphemeralVolume) -> PlaceKind {
        match volume.kind {
            EphemeralKind::EmptyDir => PlaceKind::EmptyDir,
            EphemeralKind::Claim => PlaceKind::EphemeralVolume,
            EphemeralKind::HostPath if self.is_pinned => PlaceKind::PinnedHostPath,
            EphemeralKind::HostPath => PlaceKind::HostPath,
        }
    }

    /// The volume with the data directory that the server reports, or that its pod sets.
    fn data_volume<'c>(&self, server: &'c ContainerSpec) -> Option<&'c str> {
        let reported = self.member().and_then(Member::directory);
        let directory = reported.or(server.data_directory.as_deref())?;
        mount_containing(&server.mounts, directory).map(|(volume, _)| volume.as_str())
    }

    fn files_at(&self, container: &ContainerSpec, path: &str) -> Option<Files> {
        let mounts = self.survey.mounts.get(&container.name)?;
        mounts.get(path.trim_end_matches('/')).copied()
    }

    fn is_declared_scratch(&self, name_or_path: &str) -> bool {
        let annotation = self.set.meta.annotations.get(SCRATCH_ANNOTATION);
        annotation.is_some_and(|list| list.split(',').any(|word| word.trim() == name_or_path))
    }

    fn is_scratch_path(&self, path: &str) -> bool {
        let mut directories = TEMPORARY_DIRECTORIES.iter();
        let mut names = TEMPORARY_NAMES.iter();
        directories.any(|directory| Path::new(path).starts_with(directory))
            || names.any(|name| Path::new(path).ends_with(name))
            || self.is_declared_scratch(path)
    }

    fn claims(&self, containers: &[&ContainerSpec]) -> Claims {
        let data_volume = self.data_volume(containers[0]);
        let is_on_claim = data_volume.is_some_and(|volume| self.pod.has_claim_volume(volume));
        if is_on_claim && self.topology.has_role(&self.pod.name()) {
            return Claims::InUse;
        }

        let mut found = Claims::Unused;
        for (volume, claim) in &self.pod.claims {
            let mut is_mounted = false;
            let mut seen = None;
            for container in containers {
                for (_, path) in container.mounts.iter().filter(|(name, _)| name == volume) {
                    is_mounted = true;
                    seen = seen.max(self.files_at(container, path).map(|files| files.kind));
                }
            }
            match seen {
                Some(FilesKind::Written | FilesKind::Database) => return Claims::InUse,
                None if self.has_usage(claim.as_str()) => return Claims::InUse,
                Some(FilesKind::Old) => found = Claims::Possible,
                None if is_mounted => found = Claims::Possible,
                Some(FilesKind::None) | None => {}
            }
        }
        found
    }

    /// Whether the kubelet has measured files on a PVC, and not on the disk of its node.
    fn has_usage(&self, name: &str) -> bool {
        let claim = self.snapshot.claim_named(self.set, name);
        let Some(capacity) = claim.and_then(|claim| claim.capacity_bytes) else {
            return false;
        };
        self.snapshot.usage.iter().any(|usage| {
            usage.namespace == self.pod.meta.namespace
                && usage.claim.as_str() == name
                && !usage.is_node_disk(capacity)
                && usage.used_bytes > EMPTY_VOLUME_BYTES
        })
    }

    /// `None` for scratch space.
    fn judge_volume(
        &self,
        volume: &EphemeralVolume,
        containers: &[&ContainerSpec],
        claims: Claims,
    ) -> Option<PlaceContent> {
        let server = containers[0];
        let has_directory = self.data_volume(server) == Some(&volume.name);
        let mut mounts = Vec::new();
        for container in containers {
            for (name, path) in container.writable_mounts() {
                if *name == volume.name && (has_directory || !self.is_scratch_path(path)) {
                    mounts.push((*container, path));
                }
            }
        }
        let mut init_mounts = self.set.template.init_mounts.iter();
        let has_init = init_mounts.any(|(_, name)| *name == volume.name);
        // A sidecar may refresh what an init container has rendered for the server.
        let is_rendered = has_init && server.only_reads(&volume.name);
        let is_declared = !has_directory && self.is_declared_scratch(&volume.name);
        if mounts.is_empty() || is_rendered || is_declared {
            return None;
        }

        // A directory of the node is mounted so that its files last, also beside a PVC.
        let is_for_data = has_directory || volume.kind == EphemeralKind::HostPath;
        let claims = if is_for_data { Claims::Unused } else { claims };
        let seen = mounts
            .iter()
            .filter_map(|(container, path)| self.files_at(container, path))
            .max_by_key(|files| (files.kind, files.bytes));
        let Some(files) = seen.or_else(|| self.kubelet_view(&volume.name)) else {
            return match claims {
                Claims::InUse => None,
                Claims::Unused if !self.is_node_down => Some(PlaceContent::Unreadable),
                Claims::Unused | Claims::Possible => Some(PlaceContent::Unchecked),
            };
        };
        // After a restart, an earlier container may have written the old files.
        let is_prefilled = has_init && !is_for_data && self.pod.restarts() == 0;
        judge_files(files, is_prefilled, claims)
    }

    fn kubelet_view(&self, volume: &str) -> Option<Files> {
        let files = *self.survey.volumes.get(volume)?;
        let created = self.pod.meta.created?;
        let age = self.snapshot.taken_at.duration_since(created).as_secs();
        (files.kind != FilesKind::None || age > MEASURED_SECONDS).then_some(files)
    }

    /// The layer of the server's container, and the volumes that only its image declares.
    fn judge_container(
        &self,
        server: &ContainerSpec,
        claims: Claims,
    ) -> Vec<(PlaceKind, String, PlaceContent)> {
        let layer = |content| (PlaceKind::Container, server.name.to_string(), content);
        let Some(mounts) = self.survey.mounts.get(&server.name) else {
            if claims == Claims::InUse || !self.pod.runs(&server.name) {
                return Vec::new();
            }
            // A database has data somewhere, and without its answer nothing else shows where.
            let is_silent_database = !self.engine.is_generic()
                && self.pod.is_ready()
                && !self.is_node_down
                && !self.topology.has_role(&self.pod.name());
            return vec![layer(if is_silent_database {
                PlaceContent::Unreadable
            } else {
                PlaceContent::Unchecked
            })];
        };

        let is_declared = |path: &str| {
            let mut declared = server.mounts.iter();
            declared.any(|(_, own)| own.trim_end_matches('/') == path)
        };
        let mut found = Vec::new();
        for (path, files) in mounts {
            if is_declared(path) || self.is_scratch_path(path) {
                continue;
            }
            // The image has filled both kinds of places.
            let Some(content) = judge_files(*files, true, claims) else {
                continue;
            };
            found.push(if path == "/" {
                layer(content)
            } else {
                (PlaceKind::ImageVolume, name_or_quote(path), content)
            });
        }
        found
    }

    /// A replica resyncs only if it starts empty, and so without data on a PVC.
    fn copies(&self, claims: Claims) -> Vec<PodName> {
        let topology = self.topology;
        let resyncs = self.engine.copies.resync_empty_replica && !topology.is_peer_cluster();
        if !resyncs || claims == Claims::InUse {
            return Vec::new();
        }
        let Some(member) = self.member() else {
            return Vec::new();
        };
        match member.role.value() {
            Some(Role::Replica) if is_receiving(member) => {
                topology.primaries().map(|one| one.pod.clone()).collect()
            }
            Some(Role::Primary) => {
                let replicas = topology.members.iter();
                replicas
                    .filter(|one| one.receives_from_primary() && one.incomplete.is_none())
                    .map(|one| one.pod.clone())
                    .collect()
            }
            Some(Role::Replica | Role::StandbyLeader | Role::Peer | Role::Detached) | None => {
                Vec::new()
            }
        }
    }
}

/// `None` for scratch space. `is_prefilled` if every new pod gets the old files again.
fn judge_files(files: Files, is_prefilled: bool, claims: Claims) -> Option<PlaceContent> {
    let data = Some(PlaceContent::Data { bytes: files.bytes });
    match (files.kind, claims) {
        (FilesKind::Database, _) => data,
        (FilesKind::None, _) | (_, Claims::InUse) => None,
        (FilesKind::Old, _) if is_prefilled => None,
        (_, Claims::Possible) if files.bytes.is_some_and(|bytes| bytes < SETTINGS_BYTES) => {
            Some(PlaceContent::Unchecked)
        }
        (FilesKind::Old | FilesKind::Written, Claims::Possible | Claims::Unused) => data,
    }
}
