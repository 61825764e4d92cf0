//! What a name means in a cluster. Every command resolves its names here.

mod name;

pub(crate) use self::name::{KINDS, Name, Wanted};

use itertools::Itertools;

use self::name::{Meaning, only_set};
use crate::analyze::deployed_databases;
use crate::cluster::{Cluster, Scope};
use crate::collect::{
    Keep, ReadRequest, find_statefulset, not_found_message, read_cluster, read_deployments,
    read_statefulsets,
};
use crate::engines::only_sentinel;
use crate::failure::{Failure, FailureKind};
use crate::journal::{JournalLocation, unfinished_recreations};
use crate::model::{PodName, Snapshot, Workload, WorkloadName};
use crate::phrase::{kubectl, list, text};
use crate::plan::WorkloadRef;
use crate::workflow::context::Context;
use crate::workflow::hints::resume_hint;

/// The database that a command works on.
pub(crate) struct Target {
    /// The name of the database, or of the StatefulSet if the user has named one.
    pub(crate) name: WorkloadName,
    /// All its StatefulSets; a named one is the first.
    pub(crate) sets: Vec<Workload>,
    /// The member that the user has named. It may have been removed.
    pub(crate) member: Option<PodName>,
    /// The name in its pod of the PVC that the user has named.
    pub(crate) volume: Option<String>,
}

impl Target {
    pub(crate) async fn find(
        name: &Name,
        wanted: Wanted,
        context: &Context,
        cluster: &Cluster,
    ) -> Result<Self, Failure> {
        let scope = Scope::One(context.namespaces.one(cluster)?);
        let mut snapshot = read_statefulsets(cluster, &scope).await?;
        if let Some(claim) = name.claim()
            && name.may_be_standalone
            && name.meaning(&snapshot.workloads, wanted)?.0.is_empty()
        {
            let namespace = context.namespaces.one(cluster)?;
            return Self::standalone(&WorkloadRef::of_claim(&namespace, claim), cluster).await;
        }
        let (mut databases, member) =
            resolve(name, wanted, &snapshot.workloads, context, cluster).await?;
        // The sentinels of a release have no data, and belong to its servers.
        let has_server = |database: &WorkloadName| {
            let mut sets = snapshot.workloads.iter();
            sets.any(|set| {
                set.is_called(database) && only_sentinel(&set.template.containers).is_none()
            })
        };
        if databases.iter().any(has_server) {
            databases.retain(has_server);
        }
        let [database] = <[WorkloadName; 1]>::try_from(databases).map_err(|several| {
            let message = format!(
                "Helm release {} has several databases: {}",
                name.name,
                list(&several)
            );
            Failure::new(FailureKind::Usage, message).hint("specify one of them")
        })?;
        snapshot.select(|set| set.is_called(&database));
        let mut sets = snapshot.workloads;
        sets.sort_by_key(|set| set.name() != database);
        let named = name
            .claim()
            .and_then(|claim| sets[0].member_of_claim(claim));
        Ok(Self {
            name: database,
            volume: named.map(|(_, volume)| volume.to_owned()),
            sets,
            member,
        })
    }

    /// A PVC that belongs to no member. It need not exist: a run may be replacing it.
    async fn standalone(set: &WorkloadRef, cluster: &Cluster) -> Result<Self, Failure> {
        let unreadable = || Failure::refused(format!("the Deployment of {} is invalid", set.name));
        let found = find_statefulset(cluster, set)
            .await?
            .ok_or_else(unreadable)?;
        Ok(Self {
            name: set.name.clone(),
            member: Some(found.pod_name(0)),
            volume: None,
            sets: vec![found],
        })
    }

    /// Finds the database of a plan, whose StatefulSet may have been created again.
    pub(crate) async fn of(
        set: &WorkloadRef,
        context: &Context,
        cluster: &Cluster,
    ) -> Result<Self, Failure> {
        if set.name.is_standalone() {
            return Self::standalone(set, cluster).await;
        }
        let name = Name::parse(&format!("sts/{}", set.name))?;
        Self::find(&name, Wanted::Database, context, cluster).await
    }

    /// The same database, as if the user had named one of its StatefulSets.
    pub(crate) fn narrowed_to(&self, set: &Workload) -> Self {
        let mut sets = self.sets.clone();
        sets.sort_by_key(|one| one.name() != set.name());
        Self {
            name: set.name(),
            sets,
            member: None,
            volume: None,
        }
    }

    /// The StatefulSet that was named, or the only one.
    pub(crate) fn set(&self) -> Result<&Workload, Failure> {
        only_set(&Vec::from_iter(&self.sets), &self.name)
    }

    /// The member that was named, or the only one of its StatefulSet.
    pub(crate) fn one_member(&self) -> Result<PodName, Failure> {
        if let Some(member) = &self.member {
            return Ok(member.clone());
        }
        let set = self.set()?;
        if set.replicas == 1 {
            return Ok(set.pod_name(set.first_ordinal));
        }
        let status = kubectl(
            "stateful status {} -n {}",
            &[&self.name, &set.meta.namespace],
        );
        let message = format!("{} has {} members", set.display(), set.replicas);
        Err(Failure::new(FailureKind::Usage, message)
            .hint(text!("pass a pod instead; {} lists them", status)))
    }

    /// Fails if the member that was named has been removed.
    pub(crate) fn present(self) -> Result<Self, Failure> {
        match &self.member {
            Some(member) if !self.sets[0].has_member(member.as_str()) => Err(Failure::new(
                FailureKind::Usage,
                format!("pod/{member} not found"),
            )),
            Some(_) | None => Ok(self),
        }
    }
}

/// The databases that these names mean, for a command that only looks.
pub(crate) async fn find_all(
    names: &[Name],
    context: &Context,
    cluster: &Cluster,
) -> Result<Vec<WorkloadName>, Failure> {
    let mut found = Vec::new();
    if !names.is_empty() {
        let scope = Scope::One(context.namespaces.one(cluster)?);
        let sets = read_statefulsets(cluster, &scope).await?.workloads;
        for name in names {
            found.extend(
                resolve(name, Wanted::Database, &sets, context, cluster)
                    .await?
                    .0,
            );
        }
    }
    Ok(found)
}

/// Refuses names together with `-A`: a name is unique only in its namespace.
pub(crate) fn require_one_namespace(names: &[Name], context: &Context) -> Result<(), Failure> {
    if names.is_empty() || !context.namespaces.is_all {
        return Ok(());
    }
    let message = "a StatefulSet cannot be selected by name across all namespaces";
    Err(Failure::new(FailureKind::Usage, message)
        .hint("pass its namespace with -n, or omit the name"))
}

/// Like [`Name::meaning`], but an unknown name is a failure that says where it might be.
async fn resolve(
    name: &Name,
    wanted: Wanted,
    sets: &[Workload],
    context: &Context,
    cluster: &Cluster,
) -> Result<Meaning, Failure> {
    let (databases, member) = name.meaning(sets, wanted)?;
    let is_member = member.is_some() && (name.is_member() || wanted != Wanted::Database);
    if is_member || databases.contains(&name.name) {
        return Ok((databases, member));
    }

    if let Some(claim) = name.claim() {
        let message = name.without_member();
        let namespace = context.namespaces.one(cluster)?;
        let hint = text!(
            "to see how it would move, also with another --size or --storage-class: {}",
            kubectl(
                "stateful migrate pvc/{} -n {} --dry-run",
                &[&claim, &namespace]
            )
        );
        return Err(Failure::new(FailureKind::Usage, message).hint(hint));
    }

    // A StatefulSet keeps its name while a run recreates it.
    let scope = context.namespaces.scope(cluster);
    let deleted = deleted_by_runs(context, cluster, &scope).await;
    let is_named = |set: &&WorkloadRef| {
        set.name == name.name || (databases.is_empty() && set.name == name.stem())
    };
    if let Some(set) = deleted.iter().find(is_named) {
        return Err(no_controller(set));
    }
    if !databases.is_empty() {
        return Ok((databases, member));
    }

    let is_pod = wanted == Wanted::Member || name.is_member();
    let missing = if is_pod {
        name.stem()
    } else {
        name.name.clone()
    };
    if sets.iter().any(|set| set.is_called(&missing)) {
        let message = format!("{} is not a pod of a StatefulSet", name.word);
        return Err(Failure::new(FailureKind::Usage, message).unknown_name(&name.word));
    }
    // The pods show an operator that runs its database without a StatefulSet.
    let request = ReadRequest::objects_of(scope.clone());
    let objects = read_cluster(cluster, &request, Keep::Nothing, (context.now)(), &|_| ()).await;
    let snapshot = objects.map_or_default(|found| found.snapshot);
    let existing: Vec<String> = sets.iter().map(|set| set.meta.name.clone()).collect();
    let message = not_found_message(&missing, &scope, &existing, &snapshot);
    let failure = Failure::new(FailureKind::Usage, message).unknown_name(&name.word);
    Err(look_elsewhere(failure, name, context, cluster).await)
}

/// Adds to the failure for an unknown name the other namespaces that have it. Many users may not
/// list them, which is only logged.
async fn look_elsewhere(
    missing: Failure,
    typed: &Name,
    context: &Context,
    cluster: &Cluster,
) -> Failure {
    let all = read_statefulsets(cluster, &Scope::All).await;
    let all = all.inspect_err(|why| {
        context
            .ui
            .detail(&format!("other namespaces are unknown ({why})"));
    });
    let sets = all.unwrap_or_default().workloads;

    let name = &typed.name;
    let own = context.namespaces.scope(cluster);
    let is_meant = |set: &&Workload| {
        let meaning = typed.meaning(std::slice::from_ref(set), Wanted::Database);
        !own.covers(&set.meta.namespace) && meaning.is_ok_and(|(found, _)| !found.is_empty())
    };
    let namespaces = sets
        .iter()
        .filter(is_meant)
        .map(|set| &set.meta.namespace)
        .unique()
        .collect_vec();
    match namespaces.as_slice() {
        [] => missing,
        [one] => missing.hint(format!("{name} is in namespace {one}: pass `-n {one}`")),
        several => missing.hint(text!(
            "{name} is in {} other namespaces: {}",
            several.len(),
            kubectl("stateful status -A", &[])
        )),
    }
}

/// Adds to the failure for an unknown name that it is a database in a Deployment, if it is one. An
/// error on the way is only logged: the failure is complete without this.
pub(crate) async fn look_in_deployments(mut missing: Failure, context: &Context) -> Failure {
    let Some(word) = missing.unknown_name.take() else {
        return missing;
    };
    let read = async {
        let cluster = Cluster::connect(&context.connect).await?;
        let request = ReadRequest::objects_of(context.namespaces.scope(&cluster));
        let now = (context.now)();
        let mut collected = read_cluster(&cluster, &request, Keep::Nothing, now, &|_| ()).await?;
        read_deployments(&cluster, &request.scope, Keep::Nothing, &mut collected).await?;
        Ok::<_, Failure>(collected.snapshot)
    };
    let snapshot = Box::pin(read).await.unwrap_or_else(|why| {
        let why = why.message.without_flags();
        context
            .ui
            .detail(&format!("Deployments are unknown ({why})"));
        Snapshot::default()
    });
    let databases = deployed_databases(&snapshot);
    let mut databases = databases.iter();
    let answer = databases.find_map(|one| one.is_called(&word).then(|| one.answer()));
    let mut deployments = snapshot.deployments.iter().flatten();
    let hint = answer.or_else(|| {
        let deployment = deployments.find(|one| *one.meta.name == *word)?;
        let (_, claim) = deployment.claims.first()?;
        Some(text!(
            "{word} is a Deployment; to see how its volume would move: {}",
            kubectl(
                "stateful migrate pvc/{} -n {} --dry-run",
                &[claim, &deployment.meta.namespace]
            )
        ))
    });
    match hint {
        Some(hint) => Failure {
            hints: vec![hint],
            ..missing
        },
        None => missing,
    }
}

/// The StatefulSets that an unfinished run may have deleted. An error is only logged, because
/// the result only explains why a StatefulSet is missing.
pub(crate) async fn deleted_by_runs(
    context: &Context,
    cluster: &Cluster,
    scope: &Scope,
) -> Vec<WorkloadRef> {
    let Scope::One(namespace) = scope else {
        return Vec::new();
    };
    let found =
        unfinished_recreations(cluster, namespace, context.namespaces.of_journals.as_ref()).await;
    found
        .inspect_err(|why| {
            context
                .ui
                .detail(&format!("the journals are unknown ({why})"));
        })
        .unwrap_or_default()
}

/// The failure for a StatefulSet that a run has deleted, and has not created again.
pub(crate) fn no_controller(set: &WorkloadRef) -> Failure {
    let message = format!(
        "statefulset/{} in {} is being recreated by an unfinished run: its pods have no controller",
        set.name, set.namespace
    );
    Failure::new(FailureKind::Locked, message).hint(resume_hint(set, JournalLocation::Cluster))
}
