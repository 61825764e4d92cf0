//! A database that has started empty, although its data still exists: on another volume, or in
//! another directory.

use jiff::Timestamp;

use crate::analyze::facts::context::{ClaimContext, OrdinalContext, SetContext};
use crate::analyze::facts::outside::server_of;
use crate::engines;
use crate::model::{
    Change, Claim, Code, Command, DATA_ACCEPTED_ANNOTATION, Finding, Form, Member, PodName,
    RETAINED_LABEL, Request, Resource, Severity, Topology, Volume, VolumeSource, Workload,
    mount_containing, retained_for, split_ordinal,
};
use crate::phrase;

/// A first start may fail for a while. A volume that is older than its data by more than this has
/// probably had other data.
const EARLIER_SECONDS: i64 = 3600;

/// After this time, new data is probably known to its users.
const NOTICED_SECONDS: i64 = 24 * 3600;

/// The PVCs of one manifest, and the first files of a server, are created within this time.
const TOGETHER_SECONDS: i64 = 15;

/// Words in the names of PVCs that have no data directory. The pods of their Jobs are not read.
const OTHER_PURPOSES: [&str; 6] = ["backup", "dump", "archive", "-wal", "-log", "-export"];

/// The labels with the name of a Helm release.
const RELEASE_LABELS: [&str; 2] = ["app.kubernetes.io/instance", "release"];

pub(crate) fn find(
    context: &SetContext<'_>,
    engine: &str,
    topology: &Topology,
    findings: &mut Vec<Finding>,
) {
    if findings
        .iter()
        .any(|finding| finding.code == Code::DataWithoutClaim)
    {
        return;
    }
    for primary in topology.primaries() {
        if let Some(ordinal) = context.ordinal_of(&primary.pod) {
            findings.extend(
                check_directory(context, ordinal, primary)
                    .or_else(|| check_age_of_data(context, ordinal, primary)),
            );
        }
    }
    if !engines::is_generic(engine) {
        findings.extend(
            check_unused_claims(context, topology)
                .or_else(|| check_unbound_volumes(context, topology)),
        );
    }
}

/// `None` for another PVC, if the engine has the names of members in its data. Findings name a PV
/// only if the member has had it before.
pub(super) fn adopt(
    context: &SetContext<'_>,
    pod: &PodName,
    from: VolumeSource,
) -> Option<Command> {
    let (engine, _) = engines::recognise(context.workload, None);
    if engine.data_format.is_none() && !matches!(from, VolumeSource::Volume(_)) {
        return None;
    }
    let request = Request::Adopt {
        pod: pod.clone(),
        from,
        from_namespace: None,
        chown: false,
    };
    Some(context.plugin(request))
}

/// Whether a user has declared that the data which was created at this time is intended.
pub(super) fn is_accepted(context: &SetContext<'_>, created: Timestamp) -> bool {
    let annotation = context
        .workload
        .meta
        .annotations
        .get(DATA_ACCEPTED_ANNOTATION);
    let until = annotation.and_then(|text| text.parse::<Timestamp>().ok());
    until.is_some_and(|until| created <= until)
}

/// Adds the two ways to end a finding about data that was created at this time.
pub(super) fn with_choices(
    context: &SetContext<'_>,
    finding: Finding,
    adoption: Option<Command>,
    created: Timestamp,
) -> Finding {
    let accept = Change::AcceptData {
        set: context.workload.name(),
        until: created,
    };
    finding
        .option(
            "compare both, and return to the older data; the new data is kept",
            adoption,
        )
        .option(
            "or keep the new data, if it is intended",
            context.change(accept),
        )
}

/// `None` once the new data is accepted.
fn severity(context: &SetContext<'_>, created: Timestamp) -> Option<Severity> {
    if is_accepted(context, created) {
        None
    } else if age(context, created) < NOTICED_SECONDS {
        Some(Severity::Warning)
    } else {
        Some(Severity::Note)
    }
}

fn age(context: &SetContext<'_>, time: Timestamp) -> i64 {
    context.index.now().duration_since(time).as_secs()
}

/// Since when a volume can have had data. A PV outlives its PVCs, but one that was made by hand may
/// have waited for its first.
fn in_use_since(pvc: &ClaimContext<'_>) -> Option<Timestamp> {
    let claimed = pvc.claim?.meta.created?;
    match pvc.volume {
        Some(volume) if !volume.is_static && volume.meta.name.starts_with("pvc-") => {
            Some(volume.meta.created.unwrap_or(claimed).min(claimed))
        }
        Some(_) | None => Some(claimed),
    }
}

/// Reports the older data directory that the probe has seen.
fn check_directory(
    context: &SetContext<'_>,
    ordinal: &OrdinalContext<'_>,
    primary: &Member,
) -> Option<Finding> {
    let older = primary.older_directory.as_ref()?;
    let created = older.replaced;
    // The directory of a former replica is newer than the data in it.
    let initialised = primary.initialised.unwrap_or(created);
    if created.duration_since(initialised).as_secs() > TOGETHER_SECONDS {
        return None;
    }

    let pod = ordinal.pod?;
    let mounts = pod
        .containers
        .iter()
        .flat_map(|container| &container.mounts);
    let (volume, _) = mount_containing(mounts, &older.path)?;
    let (_, claim) = pod.claims.iter().find(|(name, _)| name == volume)?;
    // On a shared volume, the directory may be that of another pod.
    if context
        .index
        .users(context.namespace(), claim.as_str())
        .len()
        > 1
    {
        return None;
    }

    let predicate = "has started empty beside an older data directory";
    let finding = Finding::new(
        severity(context, created)?,
        Code::DataReplaced,
        &primary.pod,
        predicate,
    )
    .evidence(format!(
        "its data is {} old, and {} is unused",
        phrase::duration(age(context, created)),
        older.path
    ))
    .why("the path of the data has changed, and clients do not find their earlier data");
    let adoption = adopt(context, &primary.pod, VolumeSource::Claim(claim.clone()));
    Some(with_choices(context, finding, adoption, created))
}

/// Reports data that is much newer than its volume. A `subPath` or another owner hides the older
/// directory from the probe.
fn check_age_of_data(
    context: &SetContext<'_>,
    ordinal: &OrdinalContext<'_>,
    primary: &Member,
) -> Option<Finding> {
    let pvc = ordinal.claims.first()?;
    let created = primary.initialised?;
    let data = age(context, created);
    let volume = age(context, in_use_since(pvc)?);
    let pod = age(context, ordinal.pod?.meta.created?);
    // Without the pod that has created the data, a late first start looks the same.
    let is_open = data <= pod || data < NOTICED_SECONDS;
    if data < 0 || !is_open || volume - data.max(pod) <= EARLIER_SECONDS {
        return None;
    }

    let predicate = "has started empty on an older volume";
    let finding = Finding::new(
        severity(context, created)?,
        Code::DataReplaced,
        &primary.pod,
        predicate,
    )
    .evidence(format!(
        "its data is {} old, pvc/{} {}",
        phrase::duration(data),
        pvc.name,
        phrase::duration(volume)
    ))
    .why(
        "unless it was upgraded or reset on purpose, the data directory has changed, or is not on \
         the volume",
    );
    let adoption = adopt(context, &primary.pod, VolumeSource::Claim(pvc.name.clone()));
    Some(with_choices(context, finding, adoption, created))
}

/// A database that has started on a volume which was created for it.
struct FreshStart<'c, 'a> {
    /// Its primary, or else its first member.
    member: &'c OrdinalContext<'a>,
    own: &'c ClaimContext<'a>,
    /// When that PVC was created.
    claimed: Timestamp,
    /// The age of the oldest data of any member, in seconds.
    oldest: i64,
}

impl<'c, 'a> FreshStart<'c, 'a> {
    fn of(context: &'c SetContext<'a>, topology: &Topology) -> Option<Self> {
        let member = match topology.primaries().next() {
            Some(primary) => context.ordinal_of(&primary.pod)?,
            None => context.desired_ordinals().next()?,
        };
        let own = member.claims.first()?;
        let bound = own.claim.filter(|claim| claim.phase == "Bound")?;
        let claimed = bound.meta.created?;
        // `migrate` and `adopt` bind a new PVC to a PV that has data already. The age of a
        // hand-made PV does not show that.
        let label = retained_for(&bound.meta.namespace, &member.name);
        let was_moved = context
            .index
            .retained_volumes(context.namespace())
            .iter()
            .any(|volume| volume.meta.labels.get(RETAINED_LABEL) == Some(&label));
        if was_moved || bound.is_exchanged || in_use_since(own)? < claimed {
            return None;
        }

        let volumes = context
            .ordinals
            .iter()
            .filter_map(|ordinal| in_use_since(ordinal.claims.first()?));
        let initialised = topology
            .members
            .iter()
            .filter_map(|member| member.initialised);
        let oldest = age(context, volumes.chain(initialised).min()?);
        Some(Self {
            member,
            own,
            claimed,
            oldest,
        })
    }
}

/// Reports an older PV whose `claimRef` was cleared around the time at which this database got a
/// new one: somebody may have expected the new PVC to bind it.
fn check_unbound_volumes(context: &SetContext<'_>, topology: &Topology) -> Option<Finding> {
    if context.index.unbound_volumes.is_empty() {
        return None;
    }
    let FreshStart {
        member,
        own,
        claimed,
        oldest,
    } = FreshStart::of(context, topology)?;
    let is_meant = |volume: &&&Volume| {
        let cleared = volume
            .phase_since
            .map(|since| since.duration_since(claimed).as_secs());
        context.index.seconds_since(volume.meta.created) > Some(oldest)
            && cleared.is_none_or(|seconds| seconds.abs() < NOTICED_SECONDS)
    };
    let unbound = context.index.unbound_volumes.iter();
    let older = unbound
        .filter(is_meant)
        .max_by_key(|volume| volume.meta.created)?;

    let predicate = format!(
        "is unbound, and may have the earlier data of {}",
        member.name
    );
    let finding = Finding::new(
        severity(context, claimed)?,
        Code::ClaimUnused,
        *older,
        predicate,
    )
    .evidence(format!(
        "it is {} old, pvc/{} only {}",
        phrase::duration(age(context, older.meta.created?)),
        own.name,
        phrase::duration(age(context, claimed))
    ))
    .why("a new PVC gets an empty volume unless the old PV fits it: do not delete that PV");
    let adoption = adopt(context, &member.name, VolumeSource::Volume(older.name()));
    Some(with_choices(context, finding, adoption, claimed))
}

/// Reports the newest unused PVC of this database that is older than all its data.
fn check_unused_claims(context: &SetContext<'_>, topology: &Topology) -> Option<Finding> {
    let unused = context.index.unused_claims(context.namespace());
    if unused.is_empty() || !context.index.has_read(Resource::Pods) {
        return None;
    }
    let FreshStart {
        member,
        own,
        claimed,
        oldest,
    } = FreshStart::of(context, topology)?;
    let is_older = |claim: &Claim| {
        context.index.seconds_since(claim.meta.created) > Some(oldest + TOGETHER_SECONDS)
    };
    let older = unused
        .iter()
        .filter(|claim| is_older(claim) && is_former_claim(context, claim))
        .max_by_key(|claim| claim.meta.created)?;

    let predicate = format!(
        "is unused, and may have the earlier data of {}",
        member.name
    );
    let finding = Finding::new(
        severity(context, claimed)?,
        Code::ClaimUnused,
        &older.name(),
        predicate,
    )
    .evidence(format!(
        "it is {} old, pvc/{} only {}",
        phrase::duration(age(context, older.meta.created?)),
        own.name,
        phrase::duration(age(context, claimed))
    ))
    .why(
        "after a change of names, a database starts empty on a new PVC: do not delete the old one",
    );
    let adoption = adopt(context, &member.name, VolumeSource::Claim(older.name()));
    Some(with_choices(context, finding, adoption, claimed))
}

fn is_of_deployment_with_same_engine(context: &SetContext<'_>, claim: &Claim) -> bool {
    let engine_of = |workload: &Workload| engines::recognise(workload, None).0.name;
    for deployment in context.index.snapshot().deployments.iter().flatten() {
        if deployment.meta.namespace == claim.meta.namespace
            && let Some((container, mounted)) = server_of(deployment)
            && mounted.0 == claim.meta.name
        {
            let mut former = Workload::default();
            former.template.containers.push(container.clone());
            return engine_of(&former) == engine_of(context.workload);
        }
    }
    false
}

/// Whether the labels, the name or the Deployment of a PVC suggest that this database has used it.
fn is_former_claim(context: &SetContext<'_>, claim: &Claim) -> bool {
    let set = context.workload;
    let name = &claim.meta.name;
    let is_own = context
        .ordinals
        .iter()
        .flat_map(|ordinal| &ordinal.claims)
        .any(|pvc| pvc.name.0 == *name);
    let has_other_purpose = OTHER_PURPOSES
        .iter()
        .any(|word| name.contains(word) && !set.meta.name.contains(word));
    // The Services of a StatefulSet remain while that has no pod.
    let services = context
        .index
        .services_selecting(context.namespace(), &claim.meta.labels);
    let has_other_owner = services
        .iter()
        .any(|service| !service.selects_labels(&set.template.labels));
    // Only the pods of StatefulSets are read, so the PVC of a Job or an operator looks unused.
    let is_managed = claim
        .meta
        .owners
        .iter()
        .any(|owner| owner.kind != "StatefulSet");
    if is_own || is_managed || has_other_purpose || claim.meta.deleting.is_some() {
        return false;
    }
    if is_of_deployment_with_same_engine(context, claim) {
        return true;
    }
    if has_other_owner {
        return false;
    }

    let mut selector = set.selector.clone();
    if selector.labels.len() > 1 {
        selector
            .labels
            .retain(|key, _| !RELEASE_LABELS.contains(&key.as_str()));
    }
    let has_labels = !selector.is_empty() && selector.matches(&claim.meta.labels);
    if let Some((_, ordinal)) = split_ordinal(name) {
        return has_labels && ordinal == set.first_ordinal;
    }
    // A PVC for `existingClaim` often has no labels. Its name counts only if no Deployment can be
    // its user.
    let has_name = format!("-{name}-").contains(&format!("-{}-", set.meta.name));
    has_labels || has_name && context.index.snapshot().deployments.is_some()
}

/// The PV that a pending PVC would bind if it did not still refer to an earlier PVC of that name.
pub(super) fn awaited_volume<'a>(
    context: &SetContext<'a>,
    pvc: &ClaimContext<'_>,
) -> Option<&'a Volume> {
    let claim = pvc.claim.filter(|claim| claim.phase == "Pending")?;
    let fits = |volume: &Volume| match &claim.volume {
        Some(name) => *name == volume.name(),
        None => volume.is_static && volume.class == claim.class.as_deref().unwrap_or_default(),
    };
    let volumes = context
        .index
        .volumes_of(context.namespace(), pvc.name.as_str());
    volumes.iter().copied().find(|volume| {
        let is_kept = volume.keeper.is_some() || volume.meta.labels.contains_key(RETAINED_LABEL);
        volume.phase == "Released" && !is_kept && fits(volume)
    })
}

/// Adds the way on for the `Lost` PVC of a member that is down, if its PV exists. The undo of an
/// adoption leaves a formerly pending PVC like that.
pub(super) fn with_lost_volume(
    context: &SetContext<'_>,
    ordinal: &OrdinalContext<'_>,
    pvc: &ClaimContext<'_>,
    finding: Finding,
) -> Finding {
    let Some(volume) = pvc.named_volume else {
        return finding;
    };
    if ordinal.is_running() {
        return finding;
    }

    // The owner of a namespace can write any `volumeName`, so no other PV is suggested.
    let namespace = &context.workload.meta.namespace;
    let mut finding = finding.why("its pod cannot start");
    if volume
        .claim
        .as_ref()
        .is_some_and(|holder| holder.namespace == *namespace)
    {
        finding = finding.option(
            format!("start {} with the data on that PV", ordinal.name),
            adopt(context, &ordinal.name, VolumeSource::Volume(volume.name())),
        );
    }
    finding.option(
        "if it is a replica, start it with a new volume",
        context.plugin(Request::Rebuild(ordinal.name.clone())),
    )
}

/// The finding about a PVC with an [`awaited_volume`].
pub(super) fn report_awaited(
    context: &SetContext<'_>,
    pod: &PodName,
    pvc: &ClaimContext<'_>,
    volume: &Volume,
) -> Finding {
    let predicate = format!("cannot bind pv/{}, which is Released", volume.meta.name);
    let finding = Finding {
        form: Form::Cause {
            plural: predicate.clone(),
        },
        ..Finding::new(Severity::Warning, Code::ClaimPending, &pvc.name, predicate)
    };
    finding
        .evidence("it has the data of an earlier PVC of that name")
        .why("Kubernetes binds a Released PV only after its claimRef is cleared")
        .option(
            format!("start {pod} with that data"),
            adopt(context, pod, VolumeSource::Volume(volume.name())),
        )
}
