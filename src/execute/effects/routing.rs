//! Routes clients to another member: by the selector of a Service, by a label of the pods, or by
//! the addresses of a Service without selector.

use k8s_openapi::api::core::v1::{Endpoints, Pod, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::{Metadata, NamespaceResourceScope};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::cluster::{Api, Cluster, ClusterError, RequestMode, Stored};
use crate::model::{
    AddressList, AddressListKind, Namespace, WRITES_ANNOTATION, in_same_statefulset,
};
use crate::plan::{EndpointTarget, ObjectRef};

/// Changes one label in the selector of a Service, if it selects a member of the same StatefulSet:
/// `kubectl apply` resets the selector to the member in the manifest.
pub(in crate::execute) async fn set_selector(
    cluster: &Cluster,
    namespace: &Namespace,
    service: &ObjectRef,
    key: &str,
    from: &str,
    to: &str,
    mode: RequestMode,
) -> Result<(), ClusterError> {
    let services = cluster.namespaced::<Service>(namespace).with_mode(mode);
    let found = services.get_same(&service.name, &service.uid).await?;
    let selected = selected_by(&found, key);
    if selected == Some(to) {
        return Ok(());
    }

    let is_member = |pod: &str| in_same_statefulset(pod, from) || in_same_statefulset(pod, to);
    let may_change = match selected {
        Some(pod) => is_member(pod),
        None => from == to && selects(cluster, namespace, &found, to).await?,
    };
    if !may_change {
        return Err(changed_error(
            &format!("{key} of services/{}", service.name),
            selected,
            Some(from),
        ));
    }

    let patch = selector_patch(key, to);
    services.patch_unchanged(&found, patch).await.map(drop)
}

/// Like [`set_selector`] in one request, for a Service that was read earlier. `false` if that did
/// not select `from`, or has changed since.
pub(in crate::execute) async fn set_selector_as_read(
    cluster: &Cluster,
    namespace: &Namespace,
    read: &Stored<Service>,
    key: &str,
    from: &str,
    to: &str,
) -> Result<bool, ClusterError> {
    if selected_by(read, key) != Some(from) {
        return Ok(false);
    }
    let services = cluster.namespaced::<Service>(namespace);
    match services
        .patch_unchanged(read, selector_patch(key, to))
        .await
    {
        Err(ClusterError::Outdated(_)) => Ok(false),
        patched => patched.map(|_| true),
    }
}

fn selected_by<'s>(service: &'s Service, key: &str) -> Option<&'s str> {
    let selector = service.spec.as_ref()?.selector.as_ref()?;
    selector.get(key).map(String::as_str)
}

fn selector_patch(key: &str, to: &str) -> Value {
    json!({
        "metadata": {"annotations": {WRITES_ANNOTATION: "true"}},
        "spec": {"selector": {key: to}},
    })
}

/// Whether a Service has a selector that matches the pod of this name.
async fn selects(
    cluster: &Cluster,
    namespace: &Namespace,
    service: &Service,
    pod: &str,
) -> Result<bool, ClusterError> {
    let pod = cluster.namespaced::<Pod>(namespace).get(pod).await?;
    let selector = service
        .spec
        .as_ref()
        .and_then(|spec| spec.selector.as_ref());
    Ok(selector.is_some_and(|labels| {
        !labels.is_empty()
            && labels
                .iter()
                .all(|(key, value)| pod.label(key) == Some(value))
    }))
}

/// Changes a label of a pod, if it has the value `from`. `None` stands for a label that is not set.
pub(in crate::execute) async fn set_label(
    cluster: &Cluster,
    namespace: &Namespace,
    pod: &ObjectRef,
    key: &str,
    from: Option<&str>,
    to: Option<&str>,
    mode: RequestMode,
) -> Result<(), ClusterError> {
    let pods = cluster.namespaced::<Pod>(namespace).with_mode(mode);
    let found = pods.get_same(&pod.name, &pod.uid).await?;
    match found.label(key) {
        value if value == to => Ok(()),
        value if value == from => pods
            .patch_unchanged(&found, json!({"metadata": {"labels": {key: to}}}))
            .await
            .map(drop),
        value => Err(changed_error(
            &format!("{key} of pods/{}", pod.name),
            value,
            from,
        )),
    }
}

fn changed_error(label: &str, found: Option<&str>, planned: Option<&str>) -> ClusterError {
    let describe = |value: Option<&str>| match value {
        Some(value) => format!("\"{value}\""),
        None => "not set".to_owned(),
    };
    let found = describe(found);
    let planned = describe(planned);
    ClusterError::Conflict(format!(
        "{label} is {found}, not {planned}: another user or controller changed it"
    ))
}

/// Replaces the first listed address of `from` by that of `to`.
pub(in crate::execute) async fn replace_endpoint(
    cluster: &Cluster,
    namespace: &Namespace,
    list: &AddressList,
    from: &[&EndpointTarget],
    to: &EndpointTarget,
    mode: RequestMode,
) -> Result<(), ClusterError> {
    match list.kind {
        AddressListKind::Endpoints => {
            let lists = cluster.namespaced::<Endpoints>(namespace);
            replace_in(lists.with_mode(mode), list, from, to).await
        }
        AddressListKind::EndpointSlice => {
            let lists = cluster.namespaced::<EndpointSlice>(namespace);
            replace_in(lists.with_mode(mode), list, from, to).await
        }
    }
}

async fn replace_in<
    K: Metadata<Ty = ObjectMeta, Scope = NamespaceResourceScope> + DeserializeOwned,
>(
    lists: Api<'_, K>,
    list: &AddressList,
    from: &[&EndpointTarget],
    to: &EndpointTarget,
) -> Result<(), ClusterError> {
    let found = lists.get_same(&list.name, &list.uid).await?;
    // Replacing `to` by itself makes a repetition harmless.
    let changes = from
        .iter()
        .chain([&to])
        .find_map(|from| replace_address_patch(found.json(), list.kind, from, to));
    let changes = changes.ok_or_else(|| {
        ClusterError::Conflict(format!("{list} no longer lists the planned address"))
    })?;
    lists.patch_json(&list.name, &changes).await.map(drop)
}

/// The JSON patch that replaces one address by another; `None` if the old one is not listed. It
/// searches the JSON, because a JSON patch consists of its paths.
fn replace_address_patch(
    object: &Value,
    kind: AddressListKind,
    from: &EndpointTarget,
    to: &EndpointTarget,
) -> Option<Value> {
    let (entry, address_path) = match kind {
        AddressListKind::Endpoints => {
            let pointer = find_nested_path(object, "subsets", "addresses", |entry| {
                entry["ip"] == from.address
            })?;
            (pointer.clone(), format!("{pointer}/ip"))
        }
        AddressListKind::EndpointSlice => {
            let pointer = find_nested_path(object, "endpoints", "addresses", |address| {
                address == &from.address
            })?;
            (pointer.split("/addresses/").next()?.to_owned(), pointer)
        }
    };

    let mut operations = vec![
        json!({
            "op": "test",
            "path": "/metadata/resourceVersion",
            "value": object.pointer("/metadata/resourceVersion"),
        }),
        json!({"op": "test", "path": address_path, "value": from.address}),
        json!({"op": "replace", "path": address_path, "value": to.address}),
    ];

    let mut replace_if_present = |field: &str, value: Value| {
        let path = format!("{entry}/{field}");
        if object.pointer(&path).is_some() {
            operations.push(json!({"op": "replace", "path": path, "value": value}));
        }
    };
    replace_if_present("nodeName", json!(to.node));
    replace_if_present("targetRef/name", json!(to.pod.name));
    replace_if_present("targetRef/uid", json!(to.pod.uid));
    Some(Value::Array(operations))
}

/// The path of an element in a list that is nested in the elements of another list.
fn find_nested_path(
    object: &Value,
    outer: &str,
    inner: &str,
    predicate: impl Fn(&Value) -> bool,
) -> Option<String> {
    object[outer]
        .as_array()?
        .iter()
        .enumerate()
        .find_map(|(at, element)| {
            let found = element[inner].as_array()?.iter().position(&predicate)?;
            Some(format!("/{outer}/{at}/{inner}/{found}"))
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn target(pod: &str, address: &str) -> EndpointTarget {
        let pod = ObjectRef {
            name: pod.to_owned(),
            uid: format!("uid-{pod}").as_str().into(),
        };
        EndpointTarget {
            pod,
            address: address.to_owned(),
            node: "node-9".into(),
        }
    }

    fn operations(object: &Value, kind: AddressListKind) -> Vec<String> {
        let changes = replace_address_patch(
            object,
            kind,
            &target("db-0", "10.0.0.1"),
            &target("db-1", "10.0.0.2"),
        );
        let Some(Value::Array(operations)) = changes else {
            return Vec::new();
        };
        let line = |one: &Value| {
            format!("{} {} {}", one["op"], one["path"], one["value"]).replace('"', "")
        };
        operations.iter().map(line).collect()
    }

    #[test]
    fn only_the_one_address_is_replaced() {
        let old = json!({
            "metadata": {"resourceVersion": "7"},
            "subsets": [
                {"addresses": [{"ip": "10.9.9.9"}], "ports": [{"port": 1}]},
                {
                    "addresses": [
                        {"ip": "10.9.9.8"},
                        {"ip": "10.0.0.1", "targetRef": {"kind": "Pod", "name": "db-0"}},
                    ],
                },
            ],
        });
        assert_eq!(
            operations(&old, AddressListKind::Endpoints),
            [
                "test /metadata/resourceVersion 7",
                "test /subsets/1/addresses/1/ip 10.0.0.1",
                "replace /subsets/1/addresses/1/ip 10.0.0.2",
                "replace /subsets/1/addresses/1/targetRef/name db-1",
            ]
        );
        let new = json!({
            "metadata": {"resourceVersion": "8"},
            "endpoints": [{
                "addresses": ["10.0.0.1"],
                "nodeName": "node-1",
                "conditions": {"ready": true},
            }],
        });
        assert_eq!(
            operations(&new, AddressListKind::EndpointSlice),
            [
                "test /metadata/resourceVersion 8",
                "test /endpoints/0/addresses/0 10.0.0.1",
                "replace /endpoints/0/addresses/0 10.0.0.2",
                "replace /endpoints/0/nodeName node-9",
            ]
        );
    }

    #[test]
    fn an_address_that_is_no_longer_listed_is_not_replaced() {
        let other = json!({"subsets": [{"addresses": [{"ip": "10.9.9.9"}]}]});
        assert_eq!(
            operations(&other, AddressListKind::Endpoints),
            Vec::<String>::new()
        );
        assert_eq!(
            operations(&json!({"endpoints": null}), AddressListKind::EndpointSlice),
            Vec::<String>::new()
        );
    }
}
