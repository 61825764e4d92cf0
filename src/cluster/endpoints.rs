//! Changes the addresses of a Service without selector.

use serde_json::{Value, json};

use super::write::RequestMode;
use super::{Address, Cluster, ClusterError};
use crate::model::{AddressList, AddressListKind, Namespace};
use crate::plan::{EndpointTarget, ObjectRef};

impl Cluster {
    /// Replaces the first listed address of `from` by that of `to`.
    ///
    /// # Errors
    /// [`ClusterError::Conflict`] if another user or controller changed it in the meantime.
    pub(crate) async fn replace_endpoint(
        &self,
        namespace: &Namespace,
        list: &AddressList,
        (from, to): (&[&EndpointTarget], &EndpointTarget),
        mode: RequestMode,
    ) -> Result<(), ClusterError> {
        let (root, resource) = match list.kind {
            AddressListKind::Endpoints => ("/api/v1", "endpoints"),
            AddressListKind::EndpointSlice => ("/apis/discovery.k8s.io/v1", "endpointslices"),
        };
        let address = Address::new(root, namespace, resource, Some(&list.name));
        let found =
            self.read_same_object(&address, &ObjectRef { name: list.name.clone(), uid: list.uid.clone() }).await?;
        // Replacing `to` by itself makes a repetition harmless.
        let changes = from.iter().chain([&to]).find_map(|from| replace_address_patch(&found, list.kind, from, to));
        let changes =
            changes.ok_or_else(|| ClusterError::Conflict(format!("{list} no longer lists the planned address")))?;
        self.patch_json(&address, &changes, mode).await.map(|_| ())
    }
}

/// The JSON patch that replaces one address by another; `None` if the old one is not listed.
fn replace_address_patch(
    object: &Value,
    kind: AddressListKind,
    from: &EndpointTarget,
    to: &EndpointTarget,
) -> Option<Value> {
    let (entry, address_path) = match kind {
        AddressListKind::Endpoints => {
            find_nested_path(object, "subsets", "addresses", |entry| entry["ip"] == from.address)
                .map(|pointer| (pointer.clone(), format!("{pointer}/ip")))?
        }
        AddressListKind::EndpointSlice => {
            let pointer = find_nested_path(object, "endpoints", "addresses", |address| address == &from.address)?;
            (pointer.split("/addresses/").next()?.to_owned(), pointer)
        }
    };
    let mut operations = vec![
        json!({"op": "test", "path": "/metadata/resourceVersion", "value": object.pointer("/metadata/resourceVersion")}),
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
fn find_nested_path(object: &Value, outer: &str, inner: &str, predicate: impl Fn(&Value) -> bool) -> Option<String> {
    object[outer].as_array()?.iter().enumerate().find_map(|(at, one)| {
        let found = one[inner].as_array()?.iter().position(&predicate)?;
        Some(format!("/{outer}/{at}/{inner}/{found}"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn target(pod: &str, address: &str) -> EndpointTarget {
        let pod = ObjectRef { name: pod.to_owned(), uid: format!("uid-{pod}").as_str().into() };
        EndpointTarget { pod, address: address.to_owned(), node: "node-9".into() }
    }

    fn operations(object: &Value, kind: AddressListKind) -> Vec<String> {
        let changes = replace_address_patch(object, kind, &target("db-0", "10.0.0.1"), &target("db-1", "10.0.0.2"));
        let Some(Value::Array(operations)) = changes else { return Vec::new() };
        let line = |one: &Value| format!("{} {} {}", one["op"], one["path"], one["value"]).replace('"', "");
        operations.iter().map(line).collect()
    }

    #[test]
    fn only_the_one_address_is_replaced() {
        let old = json!({
            "metadata": {"resourceVersion": "7"},
            "subsets": [
                {"addresses": [{"ip": "10.9.9.9"}], "ports": [{"port": 1}]},
                {"addresses": [{"ip": "10.9.9.8"}, {"ip": "10.0.0.1", "targetRef": {"kind": "Pod", "name": "db-0"}}]},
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
            "endpoints": [{"addresses": ["10.0.0.1"], "nodeName": "node-1", "conditions": {"ready": true}}],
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
        assert_eq!(operations(&other, AddressListKind::Endpoints), Vec::<String>::new());
        assert_eq!(operations(&json!({"endpoints": null}), AddressListKind::EndpointSlice), Vec::<String>::new());
    }
}
