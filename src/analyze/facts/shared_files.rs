//! The pods that mount the same storage as a member, through one PVC or through two PVs, and
//! whether their servers write the same files there.

use std::path::{Path, PathBuf};

use itertools::Itertools;

use super::context::{DatabaseContext, SetContext};
use super::index::Index;
use super::members;
use crate::analyze::Criteria;
use crate::engine_api::{Engine, server_files};
use crate::engines;
use crate::model::{
    ClaimName, ContainerSpec, NodeName, Pod, Snapshot, Topology, Uid, Volume, Workload,
    is_terminal_phase, mount_containing,
};

/// More pods than this on the directories of one member are not compared with it.
const MAX_SHARERS: usize = 16;

/// Two pods on the same storage.
pub(crate) struct Sharing<'a> {
    pub(crate) own: Mounted<'a>,
    pub(crate) other: Mounted<'a>,
    pub(crate) overlap: Overlap,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Overlap {
    /// Both servers write this file or directory, which has this path in the member.
    Same(String),
    /// They write to different directories or files, or one of them only reads.
    Apart,
    /// The other pod has a server of the same engine that could write the files of the member, and
    /// has not reported where it does.
    Unasked,
    Unknown,
}

/// A PVC in a pod.
#[derive(Clone)]
pub(crate) struct Mounted<'a> {
    pub(crate) pod: &'a Pod,
    pub(crate) claim: &'a ClaimName,
    pub(crate) volume: Option<&'a Volume>,
    /// The name of the volume in the pod.
    name: &'a str,
    /// Its root, in a tree of all storage in which equal paths are the same file.
    root: PathBuf,
}

impl<'a> Mounted<'a> {
    fn new(index: &Index<'a>, pod: &'a Pod, (name, claim): &'a (String, ClaimName)) -> Self {
        let namespace = pod.meta.namespace.as_str();
        let volume = index.claim(namespace, claim.as_str()).and_then(|pvc| {
            let volume = index.volume(pvc.volume.as_ref()?.as_str())?;
            volume.belongs_to(pvc).then_some(volume)
        });
        let mut root = PathBuf::new();
        match volume.filter(|volume| volume.has_exact_location()) {
            Some(volume) if matches!(volume.source.as_str(), "local" | "hostPath") => {
                let node = index.nodes.reach(volume).node();
                let node = node.or(pod.node.as_ref().map(NodeName::as_str));
                root.extend(["node", node.unwrap_or(pod.meta.uid.as_str())]);
                root.push(relative(&volume.location));
            }
            Some(volume) => root.extend([volume.source.as_str(), relative(&volume.location)]),
            None => root.extend(["pvc", namespace, claim.as_str()]),
        }
        Self {
            pod,
            claim,
            volume,
            name,
            root,
        }
    }

    /// The directory that a container sees at one of its mount paths.
    fn directory(&self, container: &ContainerSpec, mount: &str) -> PathBuf {
        match container.sub_paths.get(mount) {
            // A variable is usually the name of the pod.
            Some(sub_path) if sub_path.contains('$') => self.root.join(self.pod.meta.uid.as_str()),
            Some(sub_path) => self.root.join(relative(sub_path)),
            None => self.root.clone(),
        }
    }

    fn writable_directories(&self) -> Vec<PathBuf> {
        let mut found = Vec::new();
        for container in &self.pod.containers {
            let mounts = container.writable_mounts();
            let own = mounts.filter(|(name, _)| name == self.name);
            found.extend(own.map(|(_, mount)| self.directory(container, mount)));
        }
        found
    }

    /// Where a path of a container is; `None` if it cannot write there, or not to this volume.
    fn locate(&self, container: &ContainerSpec, path: &str) -> Option<PathBuf> {
        let (name, mount) = mount_containing(&container.mounts, path)?;
        if name != self.name || container.read_only_paths.contains(mount) {
            return None;
        }
        let inside = Path::new(path).strip_prefix(mount).ok()?;
        Some(self.directory(container, mount).join(inside))
    }
}

fn relative(path: &str) -> &str {
    path.trim_start_matches('/')
}

/// The server of a pod.
struct Server<'a> {
    container: &'a ContainerSpec,
    reported: Option<String>,
    /// Whether that is its data directory, and not a file with a name from its configuration.
    is_directory: bool,
}

impl Server<'_> {
    /// The path of its files. One that does not respond, as a second MySQL that cannot lock them,
    /// has the path of its arguments, or the default that `peer` reports. A start script or a
    /// variable may give each pod its own.
    fn path<'s>(&'s self, peer: Option<&'s Self>) -> Option<&'s str> {
        if self.reported.is_some() || !self.container.uses_image_entrypoint {
            return self.reported.as_deref();
        }
        if let Some(path) = self.container.data_directory.as_deref() {
            return (!path.contains('$')).then_some(path);
        }
        let peer = peer.filter(|peer| {
            peer.is_directory
                && peer.container.uses_image_entrypoint
                && peer.container.data_directory.is_none()
                && peer.container.image_base() == self.container.image_base()
        });
        peer?.reported.as_deref()
    }
}

/// Finds the pods on the storage of the members of a StatefulSet.
pub(crate) fn of<'a>(
    context: &SetContext<'a>,
    engine: &str,
    topology: &Topology,
) -> Vec<Sharing<'a>> {
    let (index, set) = (context.index, context.workload);
    let engine = engines::by_name(engine).filter(|engine| !engine.is_generic());
    let mut found = Vec::new();
    for pod in context.pods().filter(|pod| !is_terminal_phase(&pod.phase)) {
        let server = engine.and_then(|engine| server_of(index, set, engine, topology, pod));
        for claim in &pod.claims {
            let own = Mounted::new(index, pod, claim);
            let written = own.writable_directories();
            let mut compared = 0;
            for other in sharers(index, &own, server.as_ref()) {
                let overlap = if !have_common_files(&written, &other.writable_directories()) {
                    Overlap::Apart
                } else if let Some((engine, server)) = engine.zip(server.as_ref()) {
                    compared += 1;
                    let peer = server_of(index, set, engine, topology, other.pod);
                    compare((&own, server), (&other, peer.as_ref()))
                } else {
                    compared += 1;
                    Overlap::Unknown
                };
                // The pods on one PVC may be thousands.
                if overlap != Overlap::Apart || other.claim != own.claim {
                    found.push(Sharing {
                        own: own.clone(),
                        other,
                        overlap,
                    });
                }
                if compared == MAX_SHARERS {
                    break;
                }
            }
        }
    }
    found
}

/// The StatefulSets that must be queried to know whether they write the files of a database of the
/// snapshot.
pub fn possible_sharers(snapshot: &Snapshot, criteria: &Criteria) -> Vec<Uid> {
    let index = Index::new(snapshot);
    let mut found = Vec::new();
    for sets in snapshot.databases() {
        let database = DatabaseContext::new(&index, &sets);
        let (recognised, topology) = members::read(&database, criteria);
        for context in &database.sets {
            let sharings = of(context, &recognised.engine, &topology).into_iter();
            let unasked = sharings.filter(|one| one.overlap == Overlap::Unasked);
            found.extend(
                unasked.filter_map(|one| Some(one.other.pod.meta.controller()?.uid.clone())),
            );
        }
    }
    found
}

/// The other pods with the same PVC, or with a PV at or above the files of a member.
fn sharers<'a>(
    index: &Index<'a>,
    own: &Mounted<'a>,
    server: Option<&Server<'_>>,
) -> impl Iterator<Item = Mounted<'a>> {
    let mut claims = vec![(own.pod.meta.namespace.as_str(), own.claim)];
    if let Some(volume) = own.volume.filter(|volume| volume.has_exact_location()) {
        let files = server.and_then(|one| own.locate(one.container, one.path(None)?));
        let inside = files
            .as_ref()
            .and_then(|all| all.strip_prefix(&own.root).ok());
        let location = Path::new(&volume.location).join(inside.unwrap_or(Path::new("")));
        for directory in location.ancestors().filter_map(Path::to_str) {
            let volumes = index.volumes_at(directory.trim_end_matches('/')).iter();
            let references = volumes.filter_map(|other| other.claim.as_ref());
            claims.extend(references.map(|claim| (claim.namespace.as_str(), &claim.name)));
        }
    }

    let own = own.pod;
    claims
        .into_iter()
        .unique()
        .flat_map(move |(namespace, claim)| {
            let users = index.users(namespace, claim.as_str()).iter();
            let others = users
                .filter(move |pod| !std::ptr::eq(**pod, own) && !is_terminal_phase(&pod.phase));
            others.flat_map(move |pod| {
                let mounts = pod.claims.iter().filter(move |(_, name)| name == claim);
                mounts.map(move |mount| Mounted::new(index, pod, mount))
            })
        })
}

fn have_common_files(directories: &[PathBuf], others: &[PathBuf]) -> bool {
    let mut pairs = directories.iter().cartesian_product(others);
    pairs.any(|(one, other)| one.starts_with(other) || other.starts_with(one))
}

fn compare(
    (own, server): (&Mounted<'_>, &Server<'_>),
    (other, peer): (&Mounted<'_>, Option<&Server<'_>>),
) -> Overlap {
    let Some(path) = server.path(peer) else {
        return Overlap::Unknown;
    };
    let Some(files) = own.locate(server.container, path) else {
        // The volume has something else than the data of the server.
        return Overlap::Unknown;
    };
    let writable = other.writable_directories();
    if !writable
        .iter()
        .any(|directory| files.starts_with(directory))
    {
        return Overlap::Apart;
    }
    let Some(peer) = peer else {
        return Overlap::Unknown;
    };
    let is_same = |path| other.locate(peer.container, path).as_ref() == Some(&files);
    match peer.path(Some(server)) {
        Some(of_peer) if is_same(of_peer) => Overlap::Same(path.to_owned()),
        Some(_) if peer.reported.is_some() => Overlap::Apart,
        Some(_) | None => Overlap::Unasked,
    }
}

/// `None` for a pod of another database that runs another engine than `set`.
fn server_of<'a>(
    index: &Index<'a>,
    set: &Workload,
    engine: &Engine,
    topology: &Topology,
    pod: &'a Pod,
) -> Option<Server<'a>> {
    let (container, files) = if pod.meta.namespace == set.meta.namespace
        && let Some(member) = topology.member(&pod.name())
    {
        (engines::server(engine, set, pod)?, server_files::of(member))
    } else {
        let mut own_set = Workload::default();
        own_set.template.containers.clone_from(&pod.containers);
        engine.recognise(&own_set)?;
        let outputs: Vec<_> = index.outputs(pod).collect();
        let files = server_files::read(engine, &own_set, pod, &outputs);
        (engines::server(engine, &own_set, pod)?, files)
    };
    Some(Server {
        container,
        is_directory: files.as_ref().is_some_and(|files| files.is_directory),
        reported: files.map(|files| files.path),
    })
}
