//! The paths of the API.

use crate::model::Namespace;
use crate::plan::WorkloadRef;

/// The path of an object or a list.
#[derive(Clone, Debug)]
pub(crate) struct Address {
    pub(super) path: String,
    /// The resource, for messages.
    pub(super) resource: &'static str,
}

impl Address {
    /// The path of a list or, with a name, of one object in it.
    pub(crate) fn new(root: &str, namespace: &Namespace, resource: &'static str, name: Option<&str>) -> Self {
        let name = name.map(|name| format!("/{name}")).unwrap_or_default();
        Self { path: format!("{root}/namespaces/{namespace}/{resource}{name}"), resource }
    }

    /// The path of a StatefulSet.
    pub(super) fn statefulset(set: &WorkloadRef) -> Self {
        Self::new("/apis/apps/v1", &set.namespace, "statefulsets", Some(set.name.as_str()))
    }

    /// The path of a list of cluster-scoped objects or, with a name, of one object in it.
    pub(crate) fn cluster_scoped(resource: &'static str, name: Option<&str>) -> Self {
        let name = name.map(|name| format!("/{name}")).unwrap_or_default();
        Self { path: format!("/api/v1/{resource}{name}"), resource }
    }
}
