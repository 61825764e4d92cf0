//! Reads the whole objects that manifests change, and lets the API server judge the results.

use std::collections::BTreeMap;

use futures_util::{StreamExt, stream};
use k8s_openapi::api::apps::v1::{Deployment, StatefulSet};
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Service};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::{Metadata, NamespaceResourceScope, Resource};
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::cluster::{Cause, Cluster, ClusterError};
use crate::model::{Applied, Namespace, RawObjects, changed_paths};
use crate::phrase::mask;

const PARALLEL_DRY_RUNS: usize = 16;

/// The objects of a namespace that manifests have too. It needs only the permission to list.
pub(crate) async fn read_whole_objects(
    cluster: &Cluster,
    namespace: &Namespace,
    manifests: &RawObjects,
) -> Result<RawObjects, ClusterError> {
    let (sets, services, claims, deployments) = tokio::try_join!(
        read_kind::<StatefulSet>(cluster, namespace, manifests),
        read_kind::<Service>(cluster, namespace, manifests),
        read_kind::<PersistentVolumeClaim>(cluster, namespace, manifests),
        async {
            match read_kind::<Deployment>(cluster, namespace, manifests).await {
                // The snapshot has that gap.
                Err(ClusterError::Forbidden { .. }) => Ok(RawObjects::new()),
                read => read,
            }
        },
    )?;
    let kinds = [sets, services, claims, deployments];
    Ok(kinds.into_iter().flatten().collect())
}

async fn read_kind<K>(
    cluster: &Cluster,
    namespace: &Namespace,
    manifests: &RawObjects,
) -> Result<RawObjects, ClusterError>
where
    K: Resource<Scope = NamespaceResourceScope> + Metadata<Ty = ObjectMeta> + DeserializeOwned,
{
    let mut found = RawObjects::new();
    if manifests.keys().all(|(kind, _)| kind != K::KIND) {
        return Ok(found);
    }
    for stored in cluster.namespaced::<K>(namespace).list().await? {
        let key = (K::KIND.to_owned(), stored.name().to_owned());
        if manifests.contains_key(&key) {
            // The items of a list have no type.
            let mut object = stored.json().clone();
            (object["apiVersion"], object["kind"]) = (K::API_VERSION.into(), K::KIND.into());
            found.insert(key, object);
        }
    }
    Ok(found)
}

/// Sends each result that differs from its object as a dry run, which adds the defaults of the API
/// server, or its rejection. Returns why some could not be sent.
pub(crate) async fn try_results(
    cluster: &Cluster,
    namespace: &Namespace,
    results: &mut BTreeMap<(String, String), Applied>,
) -> Option<ClusterError> {
    let changed = results
        .iter_mut()
        .filter(|(_, one)| !changed_paths(&one.before, &one.after).is_empty());
    let attempts = changed.map(async |((kind, name), applied)| {
        // The status of an object may change at any time.
        let mut object = applied.after.clone();
        object["metadata"]["resourceVersion"] = Value::Null;
        let object = &object;
        let answer = match kind.as_str() {
            StatefulSet::KIND => dry_run::<StatefulSet>(cluster, namespace, name, object).await,
            Deployment::KIND => dry_run::<Deployment>(cluster, namespace, name, object).await,
            Service::KIND => dry_run::<Service>(cluster, namespace, name, object).await,
            _ => dry_run::<PersistentVolumeClaim>(cluster, namespace, name, object).await,
        };
        match answer {
            Ok(accepted) => applied.after = accepted,
            Err(ClusterError::Server {
                code: 400 | 403 | 422,
                message,
                cause,
                ..
            }) if cause != Some(Cause::DryRunUnsupported) => {
                applied.rejection = Some(mask(&message));
            }
            Err(error) => return Some(error),
        }
        None
    });
    let errors = stream::iter(attempts).buffered(PARALLEL_DRY_RUNS);
    let errors: Vec<Option<ClusterError>> = errors.collect().await;
    errors.into_iter().flatten().next()
}

async fn dry_run<K>(
    cluster: &Cluster,
    namespace: &Namespace,
    name: &str,
    object: &Value,
) -> Result<Value, ClusterError>
where
    K: Resource<Scope = NamespaceResourceScope> + DeserializeOwned,
{
    let api = cluster.namespaced::<K>(namespace);
    Ok(api.dry_run_replace(name, object).await?.json().clone())
}
