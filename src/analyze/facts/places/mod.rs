//! Which directories outside a member's PVCs a plan names if it deletes them, and which of them
//! hold data. None of this needs a login, or the role of the member.

mod amounts;
mod contents;
mod directories;
mod names;

pub(crate) use amounts::measurement;

use super::leadership::is_receiving;
use crate::engine_api::Engine;
use crate::model::{
    Applies, ContainerName, ContainerSpec, DataPlace, EntryKind, Known, Member, Place,
    PlaceContent, PlaceKind, Pod, PodName, Role, SCRATCH_ANNOTATION, SCRATCH_MEMORY, Snapshot,
    Survey, Topology, Volume, Workload, declare_scratch,
};
use crate::phrase::Text;

/// Images of programs that keep only what they can fetch again.
const CACHE_IMAGES: &[&str] = &["argocd", "memcached", "varnish"];

/// The entry of a server that has too many tables to search for those in its memory.
const UNSEARCHED_TABLES: &str = "any_MEMORY_table";

const UNMEASURED_DATA: PlaceContent = PlaceContent::Data { bytes: None };

/// What is known of the PVCs of a member.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Claims {
    /// Its data is seen on one.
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

/// The entries of the annotation with which a StatefulSet declares scratch space.
fn declared_scratch(set: &Workload) -> impl Iterator<Item = &str> {
    let list = set.meta.annotations.get(SCRATCH_ANNOTATION);
    let entries = list.into_iter().flat_map(|list| list.split(','));
    entries.map(str::trim).filter(|entry| !entry.is_empty())
}

/// Whether a member may lose what it has in memory: it is a known cache, or that is declared.
pub(super) fn has_scratch_memory(set: &Workload) -> bool {
    is_cache(set) || declared_scratch(set).any(|entry| entry == SCRATCH_MEMORY)
}

/// How to declare the memory of the members as scratch space.
pub(super) fn declare_memory(set: &Workload) -> Text {
    let entries = declared_scratch(set).chain([SCRATCH_MEMORY]);
    declare_scratch(&set.meta.name, &set.meta.namespace, entries)
}

/// A cache in a later container may be a sidecar of the real server.
fn is_cache(set: &Workload) -> bool {
    let first = set.template.containers.first();
    first.is_some_and(|container| CACHE_IMAGES.contains(&container.image_base()))
}

impl Surveyed<'_> {
    /// The places about which a plan says something.
    pub(crate) fn places(&self) -> Vec<DataPlace> {
        // The files of a pod that ends are deleted whatever a plan does.
        let has_files =
            self.pod.has_run() && !self.pod.has_ended() && self.pod.meta.deleting.is_none();
        if !has_files || self.pod.containers.is_empty() {
            return Vec::new();
        }

        let claims = self.claims();
        let mut places = self.directories(claims);
        places.extend(self.memory());
        places.extend(self.memory_tables());
        for place in &mut places {
            place.copies = self.copies(claims);
        }
        if self.keeps_nothing() {
            return places;
        }

        places.extend(self.unpinned.iter().map(|volume| {
            let name = format!("pv/{}", volume.meta.name);
            DataPlace {
                copies: self.copies(Claims::Unused),
                ..self.place(PlaceKind::UnpinnedVolume, name, UNMEASURED_DATA)
            }
        }));
        places.extend(self.unsaved_entries());
        places
    }

    fn place(&self, kind: PlaceKind, name: String, content: PlaceContent) -> DataPlace {
        DataPlace::new(self.pod.name(), kind, name, content)
    }

    /// Whether it is a known cache, or a member that stores no data, such as an arbiter.
    fn keeps_nothing(&self) -> bool {
        is_cache(self.set) || self.stores_nothing()
    }

    fn stores_nothing(&self) -> bool {
        let stores_data = self.member().map(|member| &member.stores_data);
        stores_data == Some(&Known::Value(false))
    }

    /// A server without a PVC has nowhere to save what it has in memory.
    fn memory(&self) -> Option<DataPlace> {
        let is_named = self.pod.claims.is_empty()
            && !self.stores_nothing()
            && !self.is_declared_scratch(SCRATCH_MEMORY);
        let content = PlaceContent::Scratch { bytes: None };
        is_named.then(|| self.place(PlaceKind::Memory, String::new(), content))
    }

    /// A replica gets them from its primary, and `status` compares the two.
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
                copies: copies.clone(),
                declaration: self.declaration_with(&key.name),
                ..self.place(PlaceKind::Unsaved, key.to_string(), UNMEASURED_DATA)
            })
            .collect()
    }

    /// Their rows are not counted: a plan must not depend on the moment at which it is made.
    fn memory_tables(&self) -> Vec<DataPlace> {
        let Some(configuration) = self.topology.configuration_of(&self.pod.name()) else {
            return Vec::new();
        };
        let mut found = Vec::new();
        for key in configuration.entries.keys() {
            if key.kind == EntryKind::Table && !self.is_declared_scratch(&key.name) {
                let content = if key.name == UNSEARCHED_TABLES {
                    PlaceContent::Unchecked
                } else {
                    UNMEASURED_DATA
                };
                found.push(DataPlace {
                    declaration: self.declaration_with(&key.name),
                    ..self.place(PlaceKind::MemoryTable, key.name.clone(), content)
                });
            }
        }
        found
    }

    fn member(&self) -> Option<&Member> {
        self.topology.member(&self.pod.name())
    }

    fn is_declared_scratch(&self, name_or_path: &str) -> bool {
        declared_scratch(self.set).any(|entry| entry == name_or_path)
    }

    /// The entries of the annotation, with one more.
    fn declaration_with(&self, entry: &str) -> Vec<String> {
        let entries = declared_scratch(self.set).chain([entry]);
        entries.map(str::to_owned).collect()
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
