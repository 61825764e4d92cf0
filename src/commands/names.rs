//! What a user means by a name: a StatefulSet or its database, else the database of a pod, else
//! that of a Helm release.

use itertools::Itertools;

use super::Context;
use super::namespace_args::{KINDS, parse_names, parse_single_name};
use crate::analyze::deployed_databases;
use crate::cluster::{Cluster, Scope};
use crate::collect::{Keep, ReadRequest, read_cluster, read_deployments, read_statefulsets};
use crate::failure::{Failure, FailureKind};
use crate::model::{PodName, Snapshot, Workload, WorkloadName};
use crate::phrase::{self, kubectl, text};

/// Resolves a name that no database has: as a member, which is returned with its StatefulSet, or
/// else as a Helm release.
pub(super) fn other_meanings(
    sets: &[Workload],
    name: &WorkloadName,
) -> (Vec<WorkloadName>, Option<PodName>) {
    if let Some(set) = sets.iter().find(|set| set.has_member(name.as_str())) {
        return (vec![set.name()], Some(name.as_str().into()));
    }
    let of_release = sets
        .iter()
        .filter(|set| set.release() == Some(name.as_str()));
    (
        of_release
            .map(Workload::database_name)
            .unique()
            .map(WorkloadName::from)
            .collect(),
        None,
    )
}

/// Finds the one database that the arguments name, and the member if they name a pod. An unknown
/// name is returned as it is.
pub(super) async fn find_one(
    words: &[String],
    context: &Context,
    cluster: &Cluster,
) -> Result<(WorkloadName, Option<PodName>), Failure> {
    let name = parse_single_name(words)?;
    let (mut names, member) = find(&words[0], name.clone(), context, cluster).await?;
    if names.len() > 1 {
        let message = format!(
            "Helm release {name} has several databases: {}",
            phrase::list(&names)
        );
        return Err(Failure::new(FailureKind::Usage, message).hint("specify one of them"));
    }
    Ok((names.remove(0), member))
}

/// Like [`find_one`], for any number of databases.
pub(super) async fn find_all(
    words: &[String],
    context: &Context,
    cluster: &Cluster,
) -> Result<Vec<WorkloadName>, Failure> {
    let names = parse_names(words)?;
    let mut found = Vec::new();
    if names.len() < words.len() {
        // The first word is their kind.
        return Ok(names);
    }
    for (word, name) in words.iter().zip(names) {
        found.extend(find(word, name, context, cluster).await?.0);
    }
    Ok(found)
}

/// Never returns an empty list. `word` may begin with the kind of `name`.
async fn find(
    word: &str,
    name: WorkloadName,
    context: &Context,
    cluster: &Cluster,
) -> Result<(Vec<WorkloadName>, Option<PodName>), Failure> {
    let is_pod = word.starts_with("pod/");
    if KINDS.contains(&word) || (word.contains('/') && !is_pod) {
        return Ok((vec![name], None));
    }

    let scope = context.one_namespace(cluster)?;
    let sets = read_statefulsets(cluster, &scope).await?.workloads;
    let (names, member) = other_meanings(&sets, &name);
    if is_pod {
        if member.is_none() {
            return Err(Failure::new(
                FailureKind::Usage,
                format!("{word} is not a pod of a StatefulSet"),
            )
            .unknown_name(word));
        }
        return Ok((names, member));
    }

    // A StatefulSet keeps its name while a run recreates it.
    let is_literal = names.is_empty()
        || sets.iter().any(|set| set.is_called(&name))
        || context
            .deleted_by_runs(cluster, &scope)
            .await
            .iter()
            .any(|set| set.name == name);
    Ok(if is_literal {
        (vec![name], None)
    } else {
        (names, member)
    })
}

/// Adds to the failure for an unknown name the other namespaces that have it. Many users may not
/// list them, which is only logged.
pub(super) async fn look_elsewhere(
    missing: Failure,
    name: &WorkloadName,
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

    let own = context.namespaces.scope(cluster);
    let is_meant = |set: &&Workload| {
        !own.covers(&set.meta.namespace)
            && (set.is_called(name)
                || !other_meanings(std::slice::from_ref(set), name).0.is_empty())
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
pub(super) async fn look_in_deployments(missing: Failure, context: &Context) -> Failure {
    let Some(word) = missing.unknown_name.clone() else {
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
    match databases.iter().find(|database| database.is_called(&word)) {
        Some(database) => Failure {
            hints: vec![database.answer()],
            ..missing
        },
        None => missing,
    }
}
