//! Judges the directories of a member outside its PVCs: its other volumes, the volumes of its
//! images, and the layers of its containers.

use std::collections::BTreeMap;
use std::path::Path;

use super::contents::{Answer, Contents, MIN_BYTES, Mount, Origin, Surroundings};
use super::names::{is_log_path, is_temporary_path};
use super::{Claims, Surveyed, declared_scratch, own_containers};
use crate::analyze::facts::ephemeral::{EMPTY_VOLUME_BYTES, MEASURED_SECONDS};
use crate::model::{
    ContainerSpec, DataPlace, EphemeralKind, EphemeralVolume, Files, Member, PlaceContent,
    PlaceKind, mount_containing,
};
use crate::phrase::name_or_quote;

/// Where a pod mounts the directories that its node has for itself.
const NODE_DIRECTORIES: &[&str] = &[
    "/dev",
    "/proc",
    "/run",
    "/sys",
    "/var/lib/kubelet",
    "/var/log",
    "/var/run",
];

/// Images of sidecars that fetch or render files for the server.
const FILLING_IMAGES: &[&str] = &[
    "config-reloader",
    "configmap-reload",
    "git-sync",
    "k8s-sidecar",
    "prometheus-config-reloader",
];

/// The name under which the annotation declares the layers of the containers.
const LAYER: &str = "/";

impl Surveyed<'_> {
    pub(super) fn directories(&self, claims: Claims) -> Vec<DataPlace> {
        let volumes = self.pod.ephemeral_volumes.iter();
        let mut found: Vec<DataPlace> = volumes
            .filter_map(|volume| self.judge_volume(volume, claims))
            .collect();
        for container in self.containers() {
            found.extend(self.judge_container(container, claims));
        }
        found.extend(self.unread_server(claims));
        found
    }

    pub(super) fn claims(&self) -> Claims {
        let is_on_claim = (self.data_volume()).is_some_and(|name| self.pod.has_claim_volume(name));
        if is_on_claim && self.topology.has_role(&self.pod.name()) {
            return Claims::InUse;
        }

        let mut found = Claims::Unused;
        for (volume, claim) in &self.pod.claims {
            let mounts = self.mounts_of(volume);
            let mut is_read = false;
            for (container, path) in &mounts {
                let Some(files) = self.files_at(container, path) else {
                    continue;
                };
                is_read = true;
                let contents = self.contents(container, files, Origin::Lasting, false);
                if contents.show_data() {
                    return Claims::InUse;
                } else if contents.bytes > 0 || files.is_denied {
                    found = Claims::Possible;
                }
            }
            if !is_read && self.has_usage(claim.as_str()) {
                return Claims::InUse;
            } else if !is_read && !mounts.is_empty() {
                found = Claims::Possible;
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

    fn containers(&self) -> Vec<&ContainerSpec> {
        own_containers(self.set, self.pod, self.server.as_ref())
    }

    /// The container of the server. Without an engine, that is the only one that writes to a PVC.
    fn known_server(&self) -> Option<&ContainerSpec> {
        let mut containers = self.containers();
        containers.retain(|container| match &self.server {
            Some(server) => container.name == *server,
            None => (container.writable_mounts()).any(|(name, _)| self.pod.has_claim_volume(name)),
        });
        match containers[..] {
            [only] => Some(only),
            _ => None,
        }
    }

    /// The volume with the data directory that the server reports, or that its pod sets.
    fn data_volume(&self) -> Option<&str> {
        let server = self.known_server()?;
        let directory = self.data_directory(server)?;
        mount_containing(&server.mounts, directory).map(|(volume, _)| volume.as_str())
    }

    fn data_directory<'s>(&'s self, server: &'s ContainerSpec) -> Option<&'s str> {
        let reported = self.member().and_then(Member::directory);
        reported.or(server.data_directory.as_deref())
    }

    /// Where the server in a container keeps its data, transaction logs and archives.
    fn server_directories<'s>(&'s self, container: &'s ContainerSpec) -> Vec<&'s str> {
        let is_server = (self.known_server()).is_some_and(|server| server.name == container.name);
        if !is_server || self.keeps_nothing() {
            return Vec::new();
        }
        let mut found = Vec::from_iter(self.data_directory(container));
        found.extend(container.wal_directory.as_deref());
        let linked = self.member().into_iter();
        found.extend(
            linked
                .flat_map(|member| &member.linked_directories)
                .map(String::as_str),
        );
        if let Some(layer) = self.files_at(container, LAYER) {
            found.extend(layer.directories.iter().map(String::as_str));
        }
        found.retain(|path| path.starts_with('/') && *path != LAYER);
        found
    }

    /// The containers that write to a volume, each with its path.
    fn mounts_of(&self, volume: &str) -> Vec<(&ContainerSpec, &str)> {
        let mut found = Vec::new();
        for container in self.containers() {
            let mounts = container.writable_mounts();
            let own = mounts.filter(|(name, _)| name == volume);
            found.extend(own.map(|(_, path)| (container, path.as_str())));
        }
        found
    }

    fn files_at(&self, container: &ContainerSpec, path: &str) -> Option<&Files> {
        let mounts = self.survey.mounts.get(&container.name)?;
        mounts.get(path).or(mounts.get(path.trim_end_matches('/')))
    }

    /// `may_be_declared` is false for a mount to which the annotation does not apply.
    fn contents(
        &self,
        container: &ContainerSpec,
        files: &Files,
        origin: Origin,
        may_be_declared: bool,
    ) -> Contents {
        let is_inside = |entry: &&str| {
            may_be_declared && *entry != LAYER && Path::new(entry).starts_with(&files.path)
        };
        let mount = Mount {
            pod: self.pod,
            container,
            files,
            origin,
            directories: self.server_directories(container),
            declared: declared_scratch(self.set).filter(is_inside).collect(),
        };
        mount.contents()
    }

    fn kind_of(&self, volume: &EphemeralVolume) -> PlaceKind {
        match volume.kind {
            EphemeralKind::EmptyDir => PlaceKind::EmptyDir,
            EphemeralKind::Claim => PlaceKind::EphemeralVolume,
            EphemeralKind::HostPath if self.is_pinned => PlaceKind::PinnedHostPath,
            EphemeralKind::HostPath => PlaceKind::HostPath,
        }
    }

    fn judge_volume(&self, volume: &EphemeralVolume, claims: Claims) -> Option<DataPlace> {
        // The annotation cannot make a database scratch space: its member could not start again.
        let has_directory = self.data_volume() == Some(&volume.name) && !self.keeps_nothing();
        let is_host_path = volume.kind == EphemeralKind::HostPath;
        let mut mounts = self.mounts_of(&volume.name);
        mounts.retain(|(_, path)| {
            let mut of_node = NODE_DIRECTORIES.iter();
            let is_of_node = is_host_path && of_node.any(|one| Path::new(path).starts_with(one));
            let is_declared =
                self.is_declared_scratch(&volume.name) || self.is_declared_scratch(path);
            has_directory || !(is_of_node || is_declared || Path::new(path).starts_with("/dev"))
        });
        let mut init_mounts = self.set.template.init_mounts.iter();
        let has_init = init_mounts.any(|(_, name)| *name == volume.name);
        let has_filling_sidecar = (mounts.iter())
            .any(|(container, _)| FILLING_IMAGES.contains(&container.image_base()))
            || (self.known_server()).is_some_and(|server| server.only_reads(&volume.name));
        let surroundings = Surroundings {
            is_refilled: self.keeps_nothing() || (has_filling_sidecar && !has_directory),
            is_data_on_pvc: claims == Claims::InUse,
        };
        let origin = if is_host_path {
            Origin::Lasting
        } else if has_init {
            Origin::InitContainer
        } else {
            Origin::Empty
        };

        // Containers that mount the same part of the volume see the same files.
        let mut parts: BTreeMap<Option<&String>, (Answer, u64)> = BTreeMap::new();
        let (mut is_partial, mut is_denied, mut is_of_server) = (false, false, has_directory);
        for (container, path) in &mounts {
            let Some(files) = self.files_at(container, path) else {
                continue;
            };
            let contents = self.contents(container, files, origin, !has_directory);
            let judged = (contents.answer(surroundings), contents.bytes);
            let part = parts
                .entry(container.sub_paths.get(*path))
                .or_insert(judged);
            *part = judged.max(*part);
            is_partial |= contents.is_partial;
            is_denied |= files.is_denied;
            is_of_server |= contents.has_server_directory;
        }

        let answer = parts.values().map(|(answer, _)| *answer).max();
        let bytes = parts.values().map(|(_, bytes)| *bytes);
        let bytes = bytes.fold(0, u64::saturating_add);
        let mut content = answer.and_then(|answer| content_of(answer, bytes));
        if answer.is_none() || (is_denied && answer != Some(Answer::NeedsOverride)) {
            let unread = Unread {
                paths: mounts.iter().map(|(_, path)| *path).collect(),
                has_directory,
                has_init,
                is_refilled: surroundings.is_refilled,
                // A directory of the node is mounted so that its files last, even with a PVC.
                claims: if has_directory || is_host_path {
                    Claims::Unused
                } else {
                    claims
                },
                is_node_down: self.is_node_down,
            };
            content = unread.content(self.kubelet_view(&volume.name)).or(content);
        }

        let mut place = self.place(self.kind_of(volume), volume.name.clone(), content?);
        place.is_larger = is_partial;
        if !is_of_server {
            place.declaration = self.declaration_with(&volume.name);
        }
        Some(place)
    }

    fn kubelet_view(&self, volume: &str) -> Option<u64> {
        let bytes = *self.survey.volumes.get(volume)?;
        let created = self.pod.meta.created?;
        let age = self.snapshot.taken_at.duration_since(created).as_secs();
        (bytes > 0 || age > MEASURED_SECONDS).then_some(bytes)
    }

    /// The layer of a container, and the volumes that only its image declares.
    fn judge_container(&self, container: &ContainerSpec, claims: Claims) -> Vec<DataPlace> {
        let surroundings = Surroundings {
            is_refilled: self.keeps_nothing() || FILLING_IMAGES.contains(&container.image_base()),
            is_data_on_pvc: claims == Claims::InUse,
        };
        let mut found = Vec::new();
        for (path, files) in self
            .survey
            .mounts
            .get(&container.name)
            .into_iter()
            .flatten()
        {
            let mut in_pod = container.mounts.iter();
            let is_in_pod = in_pod.any(|(_, own)| own.trim_end_matches('/') == path);
            if is_in_pod || self.is_declared_scratch(path) {
                continue;
            }
            let (origin, kind, name) = if path == LAYER {
                let name = container.name.to_string();
                (Origin::Layer, PlaceKind::Container, name)
            } else {
                let name = name_or_quote(path);
                (Origin::ImageVolume, PlaceKind::ImageVolume, name)
            };
            let contents = self.contents(container, files, origin, true);
            let mut content = content_of(contents.answer(surroundings), contents.bytes);
            // Every image has directories that only root may read.
            let is_unread = files.is_denied && origin == Origin::ImageVolume;
            if is_unread && content.is_none() && claims != Claims::InUse {
                content = Some(PlaceContent::Unchecked);
            }

            let Some(content) = content else { continue };
            let mut place = self.place(kind, name, content);
            place.is_larger = contents.is_partial;
            if !contents.has_server_directory {
                place.declaration = self.declaration_with(path);
            }
            found.push(place);
        }
        found
    }

    /// The layer and the image's volumes of a server whose container could not be read.
    fn unread_server(&self, claims: Claims) -> Option<DataPlace> {
        let server = self.known_server().or(self.containers().first().copied())?;
        let is_read = self.survey.mounts.contains_key(&server.name);
        let is_needless = claims == Claims::InUse || self.keeps_nothing();
        if is_read || is_needless || !self.pod.runs(&server.name) {
            return None;
        }
        // A database has data somewhere, and without its answer nothing else shows where.
        let is_silent_database = !self.engine.is_generic()
            && self.pod.is_ready()
            && !self.is_node_down
            && !self.topology.has_role(&self.pod.name());
        let content = if is_silent_database {
            PlaceContent::Unreadable
        } else {
            PlaceContent::Unchecked
        };
        if !server.has_read_only_root {
            return Some(self.place(PlaceKind::Container, server.name.to_string(), content));
        }
        // A volume of the image is writable all the same.
        (is_silent_database || claims == Claims::Unused)
            .then(|| self.place(PlaceKind::ImageVolume, String::new(), content))
    }
}

fn content_of(answer: Answer, bytes: u64) -> Option<PlaceContent> {
    let bytes = Some(bytes);
    match answer {
        Answer::SaysNothing => None,
        Answer::NamesIt => Some(PlaceContent::Scratch { bytes }),
        Answer::NeedsOverride => Some(PlaceContent::Data { bytes }),
    }
}

/// A volume whose files could not be listed.
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
struct Unread<'a> {
    /// Where containers write to it.
    paths: Vec<&'a str>,
    has_directory: bool,
    has_init: bool,
    is_refilled: bool,
    claims: Claims,
    is_node_down: bool,
}

impl Unread<'_> {
    /// `measured` is the size that the kubelet reports.
    fn content(&self, measured: Option<u64>) -> Option<PlaceContent> {
        if self.paths.is_empty() || measured == Some(0) {
            return None;
        }
        let all_paths = |test: fn(&str) -> bool| {
            !self.has_directory && self.paths.iter().all(|path| test(path))
        };
        let is_for_logs = all_paths(is_log_path);
        let is_temporary = all_paths(|path| is_log_path(path) || is_temporary_path(path));

        if measured.is_some_and(|bytes| bytes >= MIN_BYTES) {
            let is_scratch = self.is_refilled
                || is_for_logs
                || (is_temporary && self.claims != Claims::Unused)
                || (self.has_init && self.claims == Claims::InUse);
            return Some(if is_scratch {
                PlaceContent::Scratch { bytes: measured }
            } else {
                PlaceContent::Data { bytes: measured }
            });
        }
        match self.claims {
            _ if self.is_refilled || is_temporary => None,
            Claims::InUse => None,
            Claims::Unused if measured.is_some() => Some(PlaceContent::Data { bytes: measured }),
            Claims::Unused if !self.is_node_down => Some(PlaceContent::Unreadable),
            Claims::Unused | Claims::Possible => Some(PlaceContent::Unchecked),
        }
    }
}
