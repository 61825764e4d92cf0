//! Whether each member finds its data, and can open it.

use std::path::{Path, PathBuf};

use super::{Input, Kind, Prediction, Releases, Running, Update, outside};
use crate::analyze::deployed_databases;
use crate::analyze::facts::route::{future_pod, suggests_reads};
use crate::analyze::facts::upgrade::{Servers, short_image};
use crate::engine::{Compatibility, Engine};
use crate::engines;
use crate::model::{
    Call, Claim, ClaimName, Command, ContainerSpec, Pod, PodName, Request, SetSpec, Severity,
    Subject, VolumeSource, Workload, mount_containing, renamed_templates,
};
use crate::phrase::{few, kubectl, name_or_quote};

const UPGRADE_HINT: &str = "keep the image; a new version of the data needs the engine's tools";

/// A directory on a volume of a pod.
#[derive(PartialEq, Eq)]
pub(super) struct Place {
    /// The PVC of the first member; `None` for a volume that has none.
    claim: Option<String>,
    /// The path on that volume.
    path: PathBuf,
}

impl Place {
    /// Where a path of a container is.
    pub(super) fn of(set: &Workload, container: &ContainerSpec, path: &str) -> Self {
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

    pub(super) fn describe(&self) -> String {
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
fn claim_of(set: &Workload, volume: &str) -> Option<String> {
    if set.claim_templates.iter().any(|one| one.name == volume) {
        return Some(format!("{volume}-{}", first_member(set)));
    }
    let (_, claim) = set.plain_claims.iter().find(|(name, _)| name == volume)?;
    Some(claim.0.clone())
}

fn first_member(set: &Workload) -> PodName {
    set.pod_name(set.first_ordinal)
}

pub(super) fn predict(update: &Update<'_>) -> Vec<Prediction> {
    let Update {
        running, old, new, ..
    } = *update;
    let new_engine = engines::recognise(new, running.input.criteria.engine.as_deref()).0;
    let Some((old_server, new_server)) = engines::template_server(running.engine, old)
        .zip(engines::template_server(new_engine, new))
    else {
        return Vec::from_iter(check_volumes(update));
    };

    let mut findings = Vec::from_iter(check_directory(update, old_server, new_server));
    if old.claim_templates.is_empty() && old.plain_claims.is_empty() {
        return findings;
    }
    if findings.is_empty() && !running.input.is_report {
        findings.extend(check_arguments(update, old_server, new_server));
    }
    let servers = Servers::running(running.engine, old, &running.pods, running.topology);
    let servers = servers.or_template(old);
    if servers.obstacle_of_image(&new_server.image).is_some() {
        // Moving the data would not help.
        for moved in &mut findings {
            moved.options.truncate(1);
        }
    }
    findings.extend(check_image(
        running.engine,
        old.into(),
        &servers,
        new_server,
    ));
    findings.extend(check_user(update, &servers));
    findings
}

/// For a template without a known server: each PVC must stay in use.
fn check_volumes(update: &Update<'_>) -> Option<Prediction> {
    let mut containers = update.old.template.containers.iter();
    containers.find_map(|old| {
        let mut containers = update.new.template.containers.iter();
        check_mounts(update, old, containers.find(|new| new.name == old.name)?)
    })
}

/// Compares the places of the data directory, or else those of all mounts.
fn check_directory(
    update: &Update<'_>,
    old: &ContainerSpec,
    new: &ContainerSpec,
) -> Option<Prediction> {
    let Running {
        engine,
        topology,
        input,
        ..
    } = update.running;
    let declared = |container: &ContainerSpec| {
        let own = container.data_directory.clone();
        own.or_else(|| (engine.upgrades.default_directory)(container))
    };
    let pods = update.running.pods.iter();
    let mut members = pods.filter_map(|pod| topology.member(&pod.name()));
    let reported = members.find_map(|member| member.data_directory.clone());

    // A report does not show what the running template sets.
    let is_hidden = input.is_report && new.data_directory.is_some();
    let directories = if is_hidden {
        reported.zip(declared(new))
    } else if declared(old) == declared(new) {
        let same = reported.or_else(|| declared(old));
        same.clone().zip(same)
    } else {
        reported.or_else(|| declared(old)).zip(declared(new))
    };
    let is_plain = |path: &String| path.starts_with('/') && !path.contains('$');
    let Some((from, to)) = directories.filter(|(from, to)| is_plain(from) && is_plain(to)) else {
        return check_mounts(update, old, new);
    };

    let (from, to) = (
        Place::of(update.old, old, &from),
        Place::of(update.new, new, &to),
    );
    if from.claim.is_none() {
        // The directory may be a link to a volume.
        return check_mounts(update, old, new);
    }
    (from != to).then(|| starts_empty(update, &from, &to))
}

/// Compares the arguments by which a server chooses its files.
fn check_arguments(
    update: &Update<'_>,
    old: &ContainerSpec,
    new: &ContainerSpec,
) -> Option<Prediction> {
    // A script or a configuration file may set what the arguments do not.
    let value = |spec: &SetSpec, container: &ContainerSpec, flag: &str, default: &str| {
        let words = spec.words(&container.name);
        let given = words.iter().skip_while(|word| **word != flag).nth(1);
        let is_complete =
            container.uses_image_entrypoint && !words.iter().any(|word| word.contains(".conf"));
        given
            .copied()
            .or(is_complete.then_some(default))
            .map(name_or_quote)
    };
    let mut arguments = update.running.engine.upgrades.data_arguments.iter();
    let change = arguments.find_map(|(flag, default)| {
        let from = value(update.old_spec, old, flag, default)?;
        let to = value(update.new_spec, new, flag, default)?;
        (from != to).then(|| format!("{flag} {from} -> {to}"))
    })?;

    let message = format!(
        "{} loads other files, and may start EMPTY",
        members(update.old)
    );
    Some(
        Prediction::new(Severity::Warning, Kind::StartsEmpty, update.old, message)
            .details([change])
            .option("keep that argument in the manifests", None),
    )
}

/// Compares what a container finds at the paths where it has a PVC now.
fn check_mounts(
    update: &Update<'_>,
    old: &ContainerSpec,
    new: &ContainerSpec,
) -> Option<Prediction> {
    for (_, path) in &old.mounts {
        let (from, to) = (
            Place::of(update.old, old, path),
            Place::of(update.new, new, path),
        );
        if from.claim.is_none() || from == to {
            continue;
        }
        let mut mounts = new.mounts.iter();
        let Some((_, moved)) = mounts.find(|(_, other)| Place::of(update.new, new, other) == from)
        else {
            return Some(starts_empty(update, &from, &to));
        };

        let message = format!(
            "{} starts empty, unless its server follows the volume to another path",
            members(update.old)
        );
        let (path, moved) = (name_or_quote(path), name_or_quote(moved));
        // A chart moves a mount together with the directory of its new image.
        let severity = if old.image == new.image {
            Severity::Warning
        } else {
            Severity::Note
        };
        let finding = Prediction::new(severity, Kind::StartsEmpty, update.old, message);
        return Some(
            finding
                .details([format!(
                    "{} is mounted at {moved}, not at {path}",
                    from.describe()
                )])
                .option("check the data directory in the new configuration", None),
        );
    }
    None
}

fn members(set: &Workload) -> String {
    if set.replicas > 1 {
        "each member".to_owned()
    } else {
        first_member(set).0
    }
}

fn starts_empty(update: &Update<'_>, from: &Place, to: &Place) -> Prediction {
    let Update {
        running, old, new, ..
    } = *update;
    let message = format!("{} starts EMPTY", members(old));
    let detail = format!(
        "the data is at {}; the new server uses {}",
        from.describe(),
        to.describe()
    );
    let finding =
        Prediction::new(Severity::Critical, Kind::StartsEmpty, old, message).details([detail]);

    let is_renamed = renamed_templates(old, new).iter().any(|(before, after)| {
        claim_of(old, before) == from.claim && claim_of(new, after) == to.claim
    });
    if is_renamed && from.path == to.path {
        return finding.option("keep the data under the new name", running.recreate());
    }
    let finding = finding.option("keep the volume and the directory in the manifests", None);
    match &from.claim {
        Some(claim) if to.claim.is_some() && can_adopt(running.engine, new) => finding.option(
            "or upgrade, and move the data there before a client writes",
            adopt(new, claim),
        ),
        Some(_) | None => finding,
    }
}

fn adopt(set: &Workload, claim: &str) -> Command {
    let request = Request::Adopt {
        pod: first_member(set),
        from: VolumeSource::Claim(ClaimName(claim.to_owned())),
        from_namespace: None,
        chown: false,
    };
    Command::plugin(&set.meta.namespace, request)
}

pub(super) fn check_image(
    engine: &Engine,
    subject: Subject,
    servers: &Servers<'_>,
    new: &ContainerSpec,
) -> Option<Prediction> {
    let image = short_image(&new.image);
    let finding = |severity, kind, message| Prediction::new(severity, kind, subject, message);
    let has_musl = |server: &ContainerSpec| short_image(&server.image).contains("alpine");
    let changes_libc = servers
        .first()
        .is_some_and(|old| has_musl(old) != has_musl(new));
    Some(match servers.with_image(&new.image) {
        Compatibility::Compatible if changes_libc && engine.upgrades.sorts_with_libc => finding(
            Severity::Warning,
            Kind::SortsDifferently,
            format!("{image} has another C library, which sorts text differently"),
        )
        .details(["queries may miss rows, and unique indexes may admit duplicates".to_owned()])
        .option(
            "keep the flavour of the image, or run REINDEX before clients return",
            None,
        ),
        Compatibility::Compatible => return None,
        Compatibility::OneWay => finding(
            Severity::Note,
            Kind::ConvertsData,
            format!("{image} converts the data: there is no way back without a backup"),
        ),
        Compatibility::Incompatible(why) => finding(
            Severity::Critical,
            Kind::CannotOpenData,
            format!("{image} cannot open the data"),
        )
        .details([why])
        .option(UPGRADE_HINT, None),
        Compatibility::Unknown(why) => {
            // Without rules for a system, no tag would end the warning.
            let severity = if engine.upgrades.images.is_empty() {
                Severity::Note
            } else {
                Severity::Warning
            };
            let message = format!("it is unknown whether {image} opens the data: {why}");
            finding(severity, Kind::CompatibilityUnknown, message).option(
                "compare the versions in the release notes of the image",
                None,
            )
        }
    })
}

fn check_user(update: &Update<'_>, servers: &Servers<'_>) -> Option<Prediction> {
    let (severity, kind, message, why) = match servers.with_user_of(update.new) {
        Compatibility::Compatible | Compatibility::OneWay => return None,
        Compatibility::Incompatible(why) => (
            Severity::Critical,
            Kind::CannotOpenData,
            "another user cannot open the data",
            why,
        ),
        Compatibility::Unknown(why) => (
            Severity::Note,
            Kind::CompatibilityUnknown,
            "it is unknown whether the new user opens the data",
            why,
        ),
    };
    Some(
        Prediction::new(severity, kind, update.old, message)
            .details([why])
            .option("keep runAsUser in the manifests", None),
    )
}

/// The PVCs of a pod template that Helm has created, and deletes.
pub(super) fn deleted_claims(running: &Running<'_>) -> Vec<Prediction> {
    let claims = running.input.snapshot.claims.iter();
    let deleted = claims.filter(|claim| {
        running.old.has_plain_claim(&claim.meta.name)
            && running.releases.delete(claim, running.input.manifests)
    });
    deleted.map(deleted_claim).collect()
}

pub(super) fn deleted_claim(claim: &Claim) -> Prediction {
    let name = claim.name();
    let message = format!("Helm DELETES pvc/{name}, which the manifests no longer have");
    let keep = kubectl(
        "annotate pvc {} helm.sh/resource-policy=keep -n {}",
        &[&name, &claim.meta.namespace],
    );
    Prediction::new(Severity::Critical, Kind::PvcDeleted, &name, message)
        .option("keep it", Command::from(Call::Line(keep)))
}

/// A StatefulSet that does not exist yet may replace one of another name.
pub(super) fn of_new_set(
    input: &Input<'_>,
    releases: &Releases<'_>,
    engine: &Engine,
    new: &Workload,
) -> Prediction {
    let Input {
        manifests,
        snapshot,
        ..
    } = input;
    let first_claims = |set: &Workload| -> Vec<String> {
        let claims = set.claims_of(&first_member(set)).into_iter();
        let exists = |name: &String| snapshot.claims.iter().any(|one| one.meta.name == *name);
        claims.map(|(_, name)| name).filter(exists).collect()
    };
    let note =
        |message: String| Prediction::new(Severity::Note, Kind::StatefulsetCreated, new, message);
    let existing = first_claims(new);
    if !existing.is_empty() {
        return note(format!(
            "it is new, and starts with the data on {}",
            few(&existing)
        ));
    }

    let takes_clients = |old: &Workload| {
        snapshot.services.iter().any(|service| {
            let next = manifests.service(&service.meta.name);
            service.selects_labels(&old.template.labels)
                && next.is_some_and(|next| next.selects_labels(&new.template.labels))
        })
    };
    let is_replaced = |old: &&Workload| {
        manifests.set(&old.meta.name).is_none()
            && engines::recognise(old, input.criteria.engine.as_deref())
                .0
                .name
                == engine.name
            && (releases.own(&old.meta) || takes_clients(old))
    };
    let mut replaced = snapshot.workloads.iter().filter(is_replaced);
    let set = replaced.find_map(|old| Some((old.display(), first_claims(old).pop()?)));
    let deployment = || {
        let databases = deployed_databases(snapshot);
        let old = databases.iter().find(|old| {
            outside::is_deleted(input, releases, old.deployment)
                && outside::engine_of(input, old.deployment).name == engine.name
        })?;
        let name = format!("deployment/{}", old.deployment.meta.name);
        Some((name, old.claim.to_string()))
    };
    let is_set = set.is_some();
    let Some((old, claim)) = set.or_else(deployment) else {
        return note("it is new: no StatefulSet has this name".to_owned());
    };

    let message = format!("it starts EMPTY in the place of {old}");
    let mut finding = Prediction::new(Severity::Critical, Kind::StartsEmpty, new, message)
        .details([format!("the data is on pvc/{claim}")]);
    if is_set {
        let action = "keep the name in the manifests, as with fullnameOverride";
        finding = finding.option(action, None);
    }
    if suggests_reads(&new.meta.name) {
        finding.option("it must get its data from the new primary", None)
    } else if can_adopt(engine, new) {
        let action = "after the upgrade, give it the data before a client writes";
        finding.option(action, adopt(new, &claim))
    } else {
        finding.option(
            "dump the data before the upgrade, and restore it afterwards",
            None,
        )
    }
}

/// Whether `adopt` gives the first member of a StatefulSet other data without an override. Its
/// replicas or Sentinels would keep the empty database.
fn can_adopt(engine: &Engine, set: &Workload) -> bool {
    let pod = Pod {
        containers: set.template.containers.clone(),
        ..future_pod(set, &first_member(set))
    };
    engine.data_format.is_some() && set.replicas == 1 && !engines::runs_sentinel(&pod)
}
