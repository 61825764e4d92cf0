//! Whether each member finds its data, and can open it.

use super::{Input, Kind, Prediction, Releases, Running, Update, outside};
use crate::analyze::deployed_databases;
use crate::analyze::facts::data_place::{Displacement, Place, Templates, claim_of};
use crate::analyze::facts::route::{future_pod, suggests_reads};
use crate::analyze::facts::upgrade::{Servers, short_image};
use crate::engine_api::{Compatibility, Engine};
use crate::engines;
use crate::model::{
    Call, Claim, ClaimName, Command, ContainerSpec, Pod, PodName, Request, SetSpec, Severity,
    Subject, VolumeSource, Workload, renamed_templates,
};
use crate::phrase::{few, kubectl, name_or_quote};

const UPGRADE_HINT: &str = "keep the image; a new version of the data needs the engine's tools";

fn first_member(set: &Workload) -> PodName {
    set.pod_name(set.first_ordinal)
}

pub(super) fn predict(update: &Update<'_>) -> Vec<Prediction> {
    let Update {
        running, old, new, ..
    } = *update;
    let mut members = running
        .pods
        .iter()
        .filter_map(|pod| running.topology.member(&pod.name()));
    let templates = Templates {
        engine: running.engine,
        old,
        new,
        reported: members.find_map(|member| member.data_directory.clone()),
        is_report: running.input.is_report,
    };
    let predict = |found: Option<Displacement>| Vec::from_iter(found.map(|one| warn(update, one)));
    let new_engine = engines::recognise(new, running.input.criteria.engine.as_deref()).0;
    let Some((old_server, new_server)) = engines::template_server(running.engine, old)
        .zip(engines::template_server(new_engine, new))
    else {
        return predict(templates.of_all_containers());
    };

    let mut findings = predict(templates.of_server(old_server, new_server));
    if !old.has_claims() {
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
    findings.extend(check_first_start(update, old_server, new_server));
    findings
}

/// The variables with which the usual images create a user or a database on an empty volume.
const FIRST_START_VARIABLES: [&str; 13] = [
    "MARIADB_DATABASE",
    "MARIADB_USER",
    "MONGO_INITDB_ROOT_USERNAME",
    "MONGODB_ROOT_USER",
    "MYSQL_DATABASE",
    "MYSQL_USER",
    "POSTGRES_DATABASE",
    "POSTGRES_DB",
    "POSTGRES_REPLICATION_USER",
    "POSTGRES_USER",
    "POSTGRESQL_DATABASE",
    "POSTGRESQL_USERNAME",
    "RABBITMQ_DEFAULT_USER",
];

fn check_first_start(
    update: &Update<'_>,
    old: &ContainerSpec,
    new: &ContainerSpec,
) -> Option<Prediction> {
    let values = |spec: &SetSpec, server: &ContainerSpec| -> Vec<(&str, String)> {
        let value = |name| Some((name, spec.variable(&server.name, name)?.to_owned()));
        FIRST_START_VARIABLES
            .into_iter()
            .filter_map(value)
            .collect()
    };
    let before = values(update.old_spec, old);
    let mut changed = values(update.new_spec, new);
    // A chart may give the same value to a variable of another name.
    changed.retain(|(_, value)| before.iter().all(|(_, known)| known != value));
    changed.retain(|(_, value)| !["", "postgres", "root"].contains(&value.as_str()));
    let names: Vec<&str> = changed.into_iter().map(|(name, _)| name).collect();
    if names.is_empty() {
        return None;
    }
    let message = format!(
        "the new value of {} creates no user or database: that happens only on an empty volume",
        few(&names)
    );
    let finding = Prediction::new(Severity::Warning, Kind::FirstStartOnly, update.old, message);
    Some(finding.option("create it in the database first, or keep the value", None))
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

fn warn(update: &Update<'_>, displacement: Displacement) -> Prediction {
    match displacement {
        Displacement::Elsewhere { from, to } => starts_empty(update, &from, &to),
        Displacement::Remounted {
            place,
            from,
            to,
            has_other_image,
        } => {
            let message = format!(
                "{} starts empty, unless its server follows the volume to another path",
                members(update.old)
            );
            let (from, to) = (name_or_quote(from), name_or_quote(to));
            // A chart moves a mount together with the directory of its new image.
            let severity = if has_other_image {
                Severity::Note
            } else {
                Severity::Warning
            };
            Prediction::new(severity, Kind::StartsEmpty, update.old, message)
                .details([format!(
                    "{} is mounted at {to}, not at {from}",
                    place.describe()
                )])
                .option("check the data directory in the new configuration", None)
        }
    }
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
    let claims = running.near.claims.iter();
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
