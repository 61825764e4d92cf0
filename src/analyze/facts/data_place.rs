//! Whether a server finds its data with another pod template.

use std::path::{Path, PathBuf};

use jiff::SignedDuration;

use super::context::OrdinalContext;
use crate::engine_api::Engine;
use crate::engines;
use crate::model::{Claim, ContainerSpec, Pod, Workload, mount_containing};
use crate::phrase::name_or_quote;

/// The controller creates the first pod of a member at most so long after its PVCs.
const CREATED_TOGETHER: SignedDuration = SignedDuration::from_secs(5);

/// A directory on a volume of a pod.
#[derive(PartialEq, Eq)]
pub(crate) struct Place {
    /// The PVC of the first member; `None` for a volume that has none.
    pub(crate) claim: Option<String>,
    /// The path on that volume.
    pub(crate) path: PathBuf,
}

impl Place {
    /// Where a path of a container is.
    pub(crate) fn of(set: &Workload, container: &ContainerSpec, path: &str) -> Self {
        let Some((volume, mount)) = mount_containing(&container.mounts, path) else {
            return Self {
                claim: None,
                path: path.into(),
            };
        };
        let sub_path = container.sub_paths.get(mount).map_or("", String::as_str);
        let rest = Path::new(path).strip_prefix(mount).unwrap_or(Path::new(""));
        Self {
            claim: claim_of(set, volume),
            path: Path::new("/")
                .join(sub_path)
                .join(rest)
                .components()
                .collect(),
        }
    }

    pub(crate) fn describe(&self) -> String {
        match &self.claim {
            Some(claim) if self.path == Path::new("/") => format!("pvc/{claim}"),
            Some(claim) => {
                let path = name_or_quote(self.path.to_string_lossy());
                format!("{path} on pvc/{claim}")
            }
            None => "no PVC".to_owned(),
        }
    }
}

/// The PVC that the first member of a StatefulSet has for a volume.
pub(crate) fn claim_of(set: &Workload, volume: &str) -> Option<String> {
    if set.claim_templates.iter().any(|one| one.name == volume) {
        return Some(format!("{volume}-{}", set.pod_name(set.first_ordinal)));
    }
    let (_, claim) = set.plain_claims.iter().find(|(name, _)| name == volume)?;
    Some(claim.0.clone())
}

/// What a new template does to data on a PVC.
pub(crate) enum Displacement {
    /// The server uses another place.
    Elsewhere { from: Place, to: Place },
    /// The place is mounted at another path, and it is unknown whether the server follows.
    Remounted {
        place: Place,
        from: String,
        to: String,
        has_other_image: bool,
    },
}

/// Two versions of a StatefulSet.
pub(crate) struct Templates<'a> {
    pub(crate) engine: &'a Engine,
    pub(crate) old: &'a Workload,
    pub(crate) new: &'a Workload,
    /// The data directory of a running server.
    pub(crate) reported: Option<String>,
    /// Whether `old` is from a report, which does not show what a template sets.
    pub(crate) is_report: bool,
}

impl Templates<'_> {
    /// Compares the places of the data directory, or else those of all mounts.
    pub(crate) fn of_server(
        &self,
        old: &ContainerSpec,
        new: &ContainerSpec,
    ) -> Option<Displacement> {
        let declared = |container: &ContainerSpec| {
            let own = container.data_directory.clone();
            own.or_else(|| (self.engine.upgrades.default_directory)(container))
        };
        let reported = self.reported.clone();
        let directories = if self.is_report && new.data_directory.is_some() {
            reported.zip(declared(new))
        } else if declared(old) == declared(new) {
            let same = reported.or_else(|| declared(old));
            same.clone().zip(same)
        } else {
            reported.or_else(|| declared(old)).zip(declared(new))
        };
        let is_plain = |path: &String| path.starts_with('/') && !path.contains('$');
        let Some((from, to)) = directories.filter(|(from, to)| is_plain(from) && is_plain(to))
        else {
            return self.of_mounts(old, new);
        };

        let (from, to) = (
            Place::of(self.old, old, &from),
            Place::of(self.new, new, &to),
        );
        if from.claim.is_none() {
            // The directory may be a link to a volume.
            return self.of_mounts(old, new);
        }
        (from != to).then_some(Displacement::Elsewhere { from, to })
    }

    /// For a template without a known server: each PVC must stay in use.
    pub(crate) fn of_all_containers(&self) -> Option<Displacement> {
        self.old.template.containers.iter().find_map(|old| {
            let mut containers = self.new.template.containers.iter();
            self.of_mounts(old, containers.find(|new| new.name == old.name)?)
        })
    }

    /// Compares what a container finds at the paths where it has a PVC now.
    fn of_mounts(&self, old: &ContainerSpec, new: &ContainerSpec) -> Option<Displacement> {
        for (_, path) in &old.mounts {
            let (from, to) = (
                Place::of(self.old, old, path),
                Place::of(self.new, new, path),
            );
            if from.claim.is_none() || from == to {
                continue;
            }
            let mut mounts = new.mounts.iter();
            let moved = mounts.find(|(_, other)| Place::of(self.new, new, other) == from);
            return Some(match moved {
                Some((_, moved)) => Displacement::Remounted {
                    place: from,
                    from: path.clone(),
                    to: moved.clone(),
                    has_other_image: old.image != new.image,
                },
                None => Displacement::Elsewhere { from, to },
            });
        }
        None
    }
}

/// Whether the mounts of a pod show where the data of its member is. If the pod has never been
/// ready, the next template may correct wrong mounts, unless earlier pods had those mounts too.
/// A return to the revision that all members had last is such a correction too.
pub(super) fn shows_data_place(set: &Workload, ordinal: &OrdinalContext<'_>) -> bool {
    let Some(pod) = ordinal.pod else {
        return false;
    };
    // Without a readiness probe, a pod that crashes is ready for a moment at each start.
    let status = &set.status;
    if !pod.is_ready() && status.update_revision == status.current_revision {
        return false;
    }
    if pod.has_been_ready() {
        return true;
    }
    let is_of_earlier_pod = |claim: &Claim| {
        let ages = claim.meta.created.zip(pod.meta.created);
        ages.is_none_or(|(claim, pod)| pod.duration_since(claim) > CREATED_TOGETHER)
    };
    let mut claims = ordinal.claims.iter().filter_map(|pvc| pvc.claim);
    pod.revision() == Some(&status.current_revision) && claims.any(is_of_earlier_pod)
}

/// What the template of its StatefulSet does to the data of a pod, which was made from an earlier
/// one.
pub(super) fn of_next_pod(
    engine: &Engine,
    set: &Workload,
    pod: &Pod,
    reported: Option<String>,
) -> Option<Displacement> {
    let mut earlier = set.clone();
    earlier.template.containers.clone_from(&pod.containers);
    earlier.plain_claims.clone_from(&pod.claims);
    let templates = Templates {
        engine,
        old: &earlier,
        new: set,
        reported,
        is_report: false,
    };
    let server = |set| engines::template_server(engine, set);
    match server(&earlier).zip(server(set)) {
        Some((old, new)) => templates.of_server(old, new),
        None => templates.of_all_containers(),
    }
}
